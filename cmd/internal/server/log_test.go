package server

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/text/table"
)

func TestConsoleLogEscapesNames(t *testing.T) {
	const name = "a\n\r\x1b[2J\u009b\u202e\x9b"
	var out strings.Builder
	log := zerolog.New(consoleWriter(&out, table.Style{}))
	log.Warn().Str("group", name).Strs("topics", []string{name}).Err(errors.New(name)).Msg(name)
	if line := strings.TrimSuffix(out.String(), "\n"); strings.ContainsFunc(line, func(r rune) bool { return !strconv.IsPrint(r) }) {
		t.Errorf("the line is %q", line)
	}
}

func TestConsoleLogShowsUTC(t *testing.T) {
	var out strings.Builder
	log := zerolog.New(consoleWriter(&out, table.Style{}))
	log.Info().Str(zerolog.TimestampFieldName, "2026-09-01T21:00:00+09:00").Send()
	if !strings.HasPrefix(out.String(), "12:00:00.000Z ") {
		t.Errorf("the line is %q", out.String())
	}
}
