package config

import (
	"errors"
	"fmt"
	"os"

	"github.com/kcoord/kcoord/cmd/internal/properties"
)

// readProperties reads a file in the format of java.util.Properties, like the broker's server.properties. If a key
// occurs twice, the later line overrides the earlier one.
func readProperties(file string) ([]Setting, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, readError(file, err)
	}
	entries, err := properties.Parse(string(raw))
	if err != nil {
		return nil, fmt.Errorf("config: %s %w", file, err)
	}
	var all []Setting
	for _, e := range entries {
		all = append(all, Setting{Key: e.Key, Value: e.Value, Source: fmt.Sprintf("in %s line %d", file, e.Line), properties: true, isFromFile: true})
	}
	return all, nil
}

func readError(file string, err error) error {
	if pe := (*os.PathError)(nil); errors.As(err, &pe) {
		err = pe.Err // without the path, which the message already contains
	}
	return fmt.Errorf("config: cannot read %s: %w", file, err)
}
