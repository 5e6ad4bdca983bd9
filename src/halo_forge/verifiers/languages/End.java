// The program's real main, which calls the tests and then prints the marker. java.py fills in the placeholders.
//
// A class checks whether assertions are enabled only when it is initialised. The test classes are therefore initialised
// first, before the answer can disable assertions.
class $exit {
    static void exit(int status) {
        java.io.OutputStream out = new java.io.FileOutputStream(java.io.FileDescriptor.out);
        if (status == 0) new java.io.PrintStream(out, true).println("$marker");
        System.exit(status);
    }
}
class HaloForgeEnd {
    static void begin(Class<?> tests) throws Throwable {
        Class.forName(tests.getName());
        for (Class<?> inner : tests.getDeclaredClasses()) begin(inner);
    }
    public static void main(String[] args) throws Throwable {
        $begin
        $call;
        new java.io.FileOutputStream(java.io.FileDescriptor.out).write("$marker\n".getBytes());
    }
}
