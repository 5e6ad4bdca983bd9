# outcome: judge_error
# detail: share a list, dict or set with an object of the class Box
class Box:
    def __init__(self):
        self.items = []
# tests
box = Box()
box.items.append(1)
assert box.items == [1]
