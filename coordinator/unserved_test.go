package coordinator

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestUnservedNamesAreLimitedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u unserved
		for i := range 2 * maxUnserved {
			u.add(fmt.Sprint(i))
		}
		if n := len(u.names(false)); n != maxUnserved {
			t.Errorf("%d names", n)
		}
		time.Sleep(unservedFor / 2)
		u.add("7")
		time.Sleep(unservedFor / 2)
		if got := fmt.Sprint(u.names(false), u.names(true), u.names(false)); got != "[7] [] []" {
			t.Error(got)
		}
	})
}
