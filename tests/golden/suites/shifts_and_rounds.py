# outcome: accepted
class Number:
    def __init__(self, value):
        self.value = value

    def __lshift__(self, other):
        return Number(self.value << other.value)

    def __rshift__(self, other):
        return Number(self.value >> other.value)

    def __round__(self, digits=None):
        return round(self.value, digits)

    def __divmod__(self, other):
        return divmod(self.value, other.value)
# tests
assert (Number(1) << Number(3)).value == 8
assert (Number(8) >> Number(2)).value == 2
assert round(Number(1.26), 1) == 1.3
assert divmod(Number(7), Number(2)) == (3, 1)
