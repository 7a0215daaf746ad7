package main

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
)

// argumentTypes parse values that kong does not understand by itself: durations in days or in the ISO 8601 format of
// Kafka's tools, negative numbers after a space, and decimal numbers with leading zeros.
var argumentTypes = []kong.Option{
	kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
		token, err := ctx.Scan.PopValue("duration")
		if err != nil {
			return err
		}
		d, err := parseDuration(token.String())
		target.SetInt(int64(d))
		return err
	})),
	kong.KindMapper(reflect.Int, kong.MapperFunc(decodeDecimal)),
	kong.KindMapper(reflect.Int32, kong.MapperFunc(decodeDecimal)),
	kong.KindMapper(reflect.Int64, kong.MapperFunc(decodeDecimal)),
}

func decodeDecimal(ctx *kong.DecodeContext, target reflect.Value) error {
	token := ctx.Scan.Pop()
	n, err := strconv.ParseInt(token.String(), 10, target.Type().Bits())
	if err != nil {
		return fmt.Errorf("expected a number but got %q", token)
	}
	target.SetInt(n)
	return nil
}

var (
	isoDuration = regexp.MustCompile(`(?i)^P(\d+D)?(T(\d+H)?(\d+M)?(\d+(\.\d+)?S)?)?$`)
	withDays    = regexp.MustCompile(`^(?:(\d+)w)?(?:(\d+)d)?(.*)$`)
)

// maxDays is the longest duration in days. Longer ones do not fit into a time.Duration.
const maxDays = 100_000

// parseDuration parses a duration like 90m, 1d12h or 2w. It also accepts the format of Kafka's tools, like PT1H.
func parseDuration(s string) (time.Duration, error) {
	text := s
	if isoDuration.MatchString(s) {
		text = strings.NewReplacer("p", "", "t", "").Replace(strings.ToLower(s))
	}
	parts := withDays.FindStringSubmatch(text)
	if parts == nil || text == "" {
		return 0, durationError(s)
	}
	weeks, err := strconv.Atoi("0" + parts[1])
	days, err2 := strconv.Atoi("0" + parts[2])
	rest, err3 := time.ParseDuration("0s" + parts[3])
	total := time.Duration(weeks*7+days)*24*time.Hour + rest
	if err != nil || err2 != nil || err3 != nil || weeks > maxDays/7 || days > maxDays || total < 0 {
		return 0, durationError(s)
	}
	return total, nil
}

func durationError(s string) error {
	return fmt.Errorf("%q is not a duration: use the form 90m, 12h, 1d or PT1H", s)
}
