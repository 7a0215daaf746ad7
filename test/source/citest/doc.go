// Package citest checks how the scripts in .ci select, order and record their steps. It runs them with small steps in a
// repository of its own. It needs bash and git.
//
//	go test -tags heavy ./test/source/citest
package citest
