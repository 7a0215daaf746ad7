package server

import (
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"github.com/mattn/go-isatty"
	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/server/processlog"
	"github.com/kcoord/kcoord/internal/text/table"
)

// newLog returns a log that writes to stderr. The default format is readable text on a terminal, and JSON otherwise.
func newLog(c config.Config) *processlog.Log {
	zerolog.SetGlobalLevel(logLevel(c))
	zerolog.TimeFieldFormat = time.RFC3339Nano
	console := c.LogFormat == "console" || c.LogFormat == "auto" && isatty.IsTerminal(os.Stderr.Fd())
	w := table.JSON(os.Stderr)
	if console {
		w = consoleWriter(os.Stderr, table.StyleFor(os.Stderr))
	}
	log := processlog.Open(w)
	if !testing.Testing() { // in tests a panic must crash the server, because the clients' retries would hide it
		log.HandlePanics()
	}
	return log
}

// consoleWriter writes a log as readable text. It escapes messages and lists, which may contain names from clients.
// zerolog escapes only fields that are strings.
func consoleWriter(out io.Writer, s table.Style) io.Writer {
	return zerolog.ConsoleWriter{
		Out: out, NoColor: !s.Colors,
		TimeFormat: "15:04:05.000Z", TimeLocation: time.UTC, // kcoord's commands read a time without a zone as UTC
		FormatFieldValue: func(v any) string { return table.Plain(fmt.Sprintf("%s", v)) },
		FormatPrepare: func(event map[string]any) error {
			if message, ok := event[zerolog.MessageFieldName].(string); ok {
				event[zerolog.MessageFieldName] = table.Plain(message)
			}
			return nil
		},
	}
}

func logLevel(c config.Config) zerolog.Level {
	level, err := zerolog.ParseLevel(c.LogLevel)
	if err != nil {
		panic("log.level has a value that zerolog does not know: " + c.LogLevel)
	}
	return level
}
