const groups = Object.groupBy([3, 1, 2].toSorted(), (n) => (n % 2 ? "odd" : "even"));
const odd = new Set(groups.odd).union(new Set([5]));
const days = Temporal.PlainDate.from("2024-02-28").until("2024-03-01").days;
{
  using report = { [Symbol.dispose]: () => console.log(odd.values().map((n) => n * days).toArray().join(" ")) };
  console.log(/^(?i:a)b$/.test("Ab"));
}

function doubled(method: () => number, _: ClassMethodDecoratorContext) {
  return () => 2 * method();
}
class Counter {
  @doubled next() { return ({ step: 4 } satisfies Record<string, number>).step; }
}
console.log(new Counter().next());
