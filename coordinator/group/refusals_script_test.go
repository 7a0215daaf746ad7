package group

import (
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

var refusalCommands = map[string]func(*script){
	// The argument refusals is the number of refused commits that the cure's plan has seen.
	"cure": func(s *script) {
		s.h.do(s.group(), EndRefusals{Group: s.group(), Refusals: s.Int("refusals", 1)})
	},
	// The command stores a record as release 0.8.0 wrote it, for the topic t.
	"old-refusal": func(s *script) {
		value := `{"topics":{"t":{"id":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"partitions":"AAYUKAAAAgA="}},"count":1,"at":1,"resumed":2}`
		s.h.do(s.group(), ownership.Write{Name: entity.Name{Kind: entity.Group, ID: s.group()}, Records: []ownership.Record{{Label: membercheck.Label, Value: []byte(value)}}})
	},
}
