// Package helpers has no code. Several tests share the packages below it. They start processes, act as clients, and
// choose ports and seeds.
//
// Of the other folders in test, it may import none.
package helpers
