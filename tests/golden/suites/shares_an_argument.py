# outcome: judge_error
# detail: share a list, dict or set with an object of the class Box
class Box:
    def __init__(self, items):
        self.items = items

    def put(self, item):
        self.items.append(item)
# tests
items = []
Box(items).put(1)
assert items == [1]
