package server

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/cmd/internal/config"
)

// TestDefaultAdminPortInUse checks that a second kcoord dev starts without its admin API.
func TestDefaultAdminPortInUse(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	listen := config.Setting{Key: "listen", Value: "127.0.0.1:0", Source: "as --listen"}
	admin := config.Setting{Key: "admin", Value: busy.Addr().String()}
	open := func(sources config.Sources) (listeners, string, error) {
		c, err := config.Load(sources)
		if err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		s := &server{config: c, log: zerolog.New(&log)}
		l, err := s.openListeners()
		for _, f := range s.closers {
			if err := f(context.Background()); err != nil {
				t.Error(err)
			}
		}
		return l, log.String(), err
	}
	l, log, err := open(config.Sources{Flags: []config.Setting{listen}, Defaults: []config.Setting{admin}})
	if err != nil || l.admin != nil || !strings.Contains(log, "choose another port with --admin") {
		t.Errorf("%v, log: %s", err, log)
	}
	admin.Source = "as --admin"
	if _, _, err := open(config.Sources{Flags: []config.Setting{listen, admin}}); err == nil {
		t.Error("a chosen port that is in use was ignored")
	}
}
