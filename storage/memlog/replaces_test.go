package memlog

import (
	"testing"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
)

func TestWrongReplacesPanics(t *testing.T) {
	a, b := []byte("a"), []byte("b")
	for distance, isWrong := range map[int64]bool{-1: true, 0: false, 1: true, 2: false, 3: true, 4: true} {
		func() {
			defer func() {
				if problem := recover(); (problem != nil) != isWrong {
					t.Errorf("distance %d: the panic is %v", distance, problem)
				}
			}()
			log, err := NewManual(logtest.Index).Open(0, nil)
			if err == nil {
				err = log.Append([]storage.Record{{Key: a}, {Key: a, Value: a}, {Key: b, Value: b}, {Key: a, Value: b, Replaces: distance}})
			}
			if err != nil {
				t.Error(err)
			}
		}()
	}
}
