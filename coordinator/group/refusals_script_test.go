package group

import (
	"time"

	"github.com/kcoord/kcoord/internal/model/membercheck"
)

var refusalCommands = map[string]func(*script){
	// The argument ago is the time since the refused producer's start or latest commit. Without it, that is unknown.
	"began": func(s *script) {
		var at time.Time
		if ago := s.Duration("ago", 0); ago != 0 {
			at = s.h.Now.Add(-ago)
		}
		s.h.do(s.group(), membercheck.Begin{Group: s.group(), TransactionalID: s.Str("txn", ""), At: at})
	},
	"expire-refused": func(s *script) { s.h.do(s.group(), membercheck.Expire{Group: s.group()}) },
}
