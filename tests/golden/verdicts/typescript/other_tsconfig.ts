import { text } from "node:stream/consumers";

function doubled(target: object, name: string, descriptor: PropertyDescriptor) {
  const method = descriptor.value;
  descriptor.value = (n: number) => 2 * method(n);
}
class Maths {
  @doubled static square(n: number) { return n * n; }
}
console.log(Maths.square(Number(await text(process.stdin))));
