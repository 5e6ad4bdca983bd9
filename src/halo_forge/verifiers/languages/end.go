// The end of the tests. go.py fills in the placeholders.
// Prints the marker after every test has passed and returned. A panic or `runtime.Goexit` never reaches this code.
var $remaining = $tests
var $passed = false

func $end(t *haloForgeTesting.T) {
	if !t.Failed() && !t.Skipped() {
		$remaining--
		$passed = true
	}
	if $remaining == 0 && $passed {
		haloForgeOS.Stdout.WriteString("$marker\n")
	}
}

// t.Skip does not return, so this is deferred. At least one test has to pass.
func $skip(t *haloForgeTesting.T) {
	if t.Skipped() && !t.Failed() {
		$remaining--
		$end(t)
	}
}

// Replaces os.Exit in tests that are a main function.
func $exit(status int) {
	if status == 0 {
		haloForgeOS.Stdout.WriteString("$marker\n")
		haloForgeSyscall.Exit(0)
	}
	haloForgeOS.Exit(status)
}
