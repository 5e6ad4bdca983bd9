The numbers are a record:

```java
record Pair(int a, int b) {}
```

The program reads them:

```java
void main() {
    var words = List.of(IO.readln().split(" "));
    var pair = new Pair(Integer.parseInt(words.getFirst()), Integer.parseInt(words.getLast()));
    IO.println(pair.a() + pair.b());
}
```

To try it without input:

```java
void main() {
    IO.println(2 + 3);
}
```
