package cli

import (
	"fmt"
	"net/url"
	"reflect"

	"github.com/alecthomas/kong"
)

// PercentEncoded is the flag --percent-encoded, which says that the values on the command line are encoded as in a URL.
// shell.Command adds this flag when it has to encode the values of a kcoord command.
type PercentEncoded bool

// AfterApply decodes the percent-encoded values on the command line. It runs after parsing, so a decoded value cannot be mistaken
// for a flag.
func (isSet PercentEncoded) AfterApply(c *kong.Context) error {
	if !isSet {
		return nil
	}
	values := map[*kong.Value]bool{} // a set, because c.Path lists a repeated flag several times
	for _, p := range c.Path {
		if p.Flag != nil {
			values[p.Flag.Value] = true
		} else if p.Positional != nil {
			values[p.Positional] = true
		}
	}
	for v := range values {
		if err := percentDecode(v.Target); err != nil {
			return err
		}
	}
	return nil
}

func percentDecode(v reflect.Value) error {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.String:
		text, err := url.PathUnescape(v.String())
		if err != nil {
			return fmt.Errorf("%q is not percent-encoded: write %% as %%25", v.String())
		}
		v.SetString(text)
	case reflect.Slice:
		for i := range v.Len() {
			if err := percentDecode(v.Index(i)); err != nil {
				return err
			}
		}
	}
	return nil
}
