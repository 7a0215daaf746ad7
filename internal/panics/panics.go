package panics

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
)

// ErrRecovered is the result of a function that has panicked. It has no details, because clients may see it.
var ErrRecovered = errors.New("kcoord has hit a bug: its log has the details")

// LogMessage is the message of the log line about a recovered panic.
const LogMessage = "recovered from a panic, which has ended one connection or call: please report this bug"

// Panic describes a panic.
type Panic struct {
	Value string
	Site  string // file:line
	Stack string
}

// Handler reports the panics of the process.
type Handler struct {
	Recovered func(Panic)
	Fatal     func(Panic) // must end the process
}

var handler atomic.Pointer[Handler]

// SetHandler turns recovery on, or off with nil.
func SetHandler(h *Handler) { handler.Store(h) }

// Catch runs f, and returns ErrRecovered if f panics. But if the panic interrupts code of the coordinator or of storage, Catch
// ends the process. f must release its locks and reservations with defer. Catch allocates only after a panic.
func Catch(f func()) (err error) {
	defer recoverTo(&err)
	f()
	return nil
}

// Try is like Catch, for a function that can fail.
func Try(f func() error) (err error) {
	defer recoverTo(&err)
	return f()
}

func recoverTo(err *error) {
	if h := handler.Load(); h != nil {
		if value := recover(); value != nil {
			h.report(value, false)
			*err = ErrRecovered
		}
	}
}

// Exit is for use with defer. It ends the process if the surrounding function panics. Calls that were deferred before Exit do not
// run then, so they can neither release a lock nor wait for one.
func Exit() {
	if h := handler.Load(); h != nil {
		if value := recover(); value != nil {
			h.report(value, true)
		}
	}
}

func (h *Handler) report(value any, isFatal bool) {
	frames := interrupted()
	p := Panic{Value: fmt.Sprintf("%.2000s", fmt.Sprint(value)), Site: site(frames), Stack: string(debug.Stack())}
	if isFatal || interruptsState(frames) {
		h.Fatal(p)
	} else {
		h.Recovered(p)
	}
}
