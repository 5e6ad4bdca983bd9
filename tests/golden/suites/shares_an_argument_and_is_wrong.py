# outcome: wrong_answer
class Box:
    def __init__(self, items):
        self.items = items

    def put(self, item):
        pass
# tests
items = []
Box(items).put(1)
assert items == [1]
