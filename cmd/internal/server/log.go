package server

import (
	"os"
	"time"

	"github.com/mattn/go-isatty"
	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/table"
)

// newLog returns a logger that writes to stderr. The default format is readable text on a terminal, and JSON otherwise.
func newLog(c config.Config) zerolog.Logger {
	zerolog.SetGlobalLevel(logLevel(c))
	zerolog.TimeFieldFormat = time.RFC3339Nano
	console := c.LogFormat == "console" || c.LogFormat == "auto" && isatty.IsTerminal(os.Stderr.Fd())
	if !console {
		return zerolog.New(table.JSON(os.Stderr)).With().Timestamp().Logger()
	}
	w := zerolog.ConsoleWriter{Out: os.Stderr, TimeFormat: "15:04:05.000", NoColor: !table.StyleFor(os.Stderr).Colors}
	return zerolog.New(w).With().Timestamp().Logger()
}

func logLevel(c config.Config) zerolog.Level {
	level, err := zerolog.ParseLevel(c.LogLevel)
	if err != nil {
		panic("log.level has a value that zerolog does not know: " + c.LogLevel)
	}
	return level
}
