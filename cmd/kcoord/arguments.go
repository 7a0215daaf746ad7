package main

import (
	"fmt"
	"reflect"
	"strconv"
	"time"

	"github.com/alecthomas/kong"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/timearg"
)

// argumentTypes parse values that kong does not understand by itself: durations in days or in the ISO 8601 format of
// Kafka's tools, negative numbers after a space, and decimal numbers with leading zeros.
var argumentTypes = []kong.Option{
	kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
		token, err := ctx.Scan.PopValue("duration")
		if err != nil {
			return err
		}
		d, err := timearg.ParseDuration(token.String())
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

// warnOfPatterns warns if a regular expression on the command line looks as if the user meant a list or a shell pattern.
func warnOfPatterns(call *kong.Context) {
	for _, p := range call.Path {
		v := p.Positional
		if p.Flag != nil {
			v = p.Flag.Value
		}
		if v == nil || v.Name != "pattern" {
			continue
		}
		patterns, _ := v.Target.Interface().([]string)
		if v.Target.Kind() == reflect.String {
			patterns = []string{v.Target.String()}
		}
		for _, pattern := range patterns {
			if doubt := config.DoubtPattern(pattern); doubt != "" {
				cli.PrintWarnings([]string{fmt.Sprintf("%q %s", pattern, doubt)})
			}
		}
	}
}
