import module java.base;

class Shapes {
    sealed interface Shape permits Square, Box {}
    record Square(int side) implements Shape {}
    record Box(int width, int height) implements Shape {}

    static class Positive extends AtomicInteger {
        Positive(int value) {
            if (value <= 0) throw new IllegalArgumentException();
            super(value);
        }
    }

    int width(Shape shape) {
        return switch (shape) {
            case Square(int side) when side > 0 -> side;
            case Square _ -> 0;
            case Box(int width, _) -> width;
        };
    }

    void main() {
        var total = new Positive(1);
        try (var threads = Executors.newVirtualThreadPerTaskExecutor()) {
            IntStream.range(0, 1000).forEach(_ -> threads.execute(() -> total.addAndGet(width(new Box(2, 3)))));
        }
        IO.print("""
            %d
            """.formatted(total.get()));
    }
}
