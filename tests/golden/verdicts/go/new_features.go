package main

import (
	"fmt"
	"iter"
	"maps"
	"slices"
)

type Set[T comparable] = map[T]bool
type List[T any] []T

func (list List[T]) Map[U any](f func(T) U) iter.Seq[U] {
	return func(yield func(U) bool) {
		for i := range len(list) {
			if !yield(f(list[i])) {
				return
			}
		}
	}
}

func main() {
	var later List[func() int]
	for i := 0; i < 3; i++ {
		later = append(later, func() int { return i })
	}
	seen := Set[int]{9: true}
	clear(seen)
	for n := range later.Map(func(f func() int) int { return f() }) {
		seen[*new(min(n, 1))] = true
	}
	fmt.Println(slices.Sorted(maps.Keys(seen)))
}
