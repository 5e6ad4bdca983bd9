package main

import "fmt"

func main() {
	var first *int
	for i := 0; i < 3; i++ {
		if first == nil {
			first = &i
		}
	}
	fmt.Println(*first)
}
