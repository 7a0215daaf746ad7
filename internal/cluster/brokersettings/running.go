package brokersettings

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Running has the settings of one running broker, by their source. OfBroker overrides OfCluster, and both override Static. The
// zero value knows no setting. The maps are shared, and must not be changed.
type Running struct {
	// OfBroker and OfCluster have the dynamic settings, which kafka-configs sets for this broker or for all. A secret is "".
	OfBroker, OfCluster map[string]string
	// Static has the values from the broker's file and command line, and "" for a key that keeps its default. It lacks secrets.
	Static map[string]string
}

// ReadRunning asks a broker for all its settings. The request must reach the broker with this id.
func ReadRunning(ctx context.Context, broker kmsg.Requestor, id int32) (Running, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(id))}}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return Running{}, err
	} else if len(resp.Resources) != 1 {
		return Running{}, errors.New("the DescribeConfigs response is incomplete")
	} else if err := kerr.ErrorForCode(resp.Resources[0].ErrorCode); err != nil {
		return Running{}, err
	}
	r := Running{map[string]string{}, map[string]string{}, map[string]string{}}
	for _, c := range resp.Resources[0].Configs {
		for _, s := range slices.Backward(c.ConfigSynonyms) { // the weakest source comes last
			if s.Name == c.Name {
				r.add(c.Name, s.Value, s.Source, c.IsSensitive)
			}
		}
		r.add(c.Name, c.Value, c.Source, c.IsSensitive) // unlike its synonym, this value has no placeholders
	}
	return r, nil
}

func (r Running) add(key string, value *string, source kmsg.ConfigSource, isSecret bool) {
	text := ""
	if value != nil && source != kmsg.ConfigSourceDefaultConfig {
		text = strings.TrimSpace(*value)
	}
	switch {
	case source == kmsg.ConfigSourceDynamicBrokerConfig:
		r.OfBroker[key] = text
	case source == kmsg.ConfigSourceDynamicDefaultBrokerConfig:
		r.OfCluster[key] = text
	case !isSecret:
		r.Static[key] = text
	}
}

// Get returns the value that is in effect. It returns false if the broker has not shown the key.
func (r Running) Get(key string) (string, bool) {
	for _, source := range []map[string]string{r.OfBroker, r.OfCluster, r.Static} {
		if value, ok := source[key]; ok {
			return value, true
		}
	}
	return "", false
}

// IsDynamic reports whether kafka-configs has set a key.
func (r Running) IsDynamic(key string) bool {
	_, ok := Running{OfBroker: r.OfBroker, OfCluster: r.OfCluster}.Get(key)
	return ok
}

// Change is what an AlterConfigs or IncrementalAlterConfigs request asks of one broker, or of all.
type Change struct {
	IsForCluster bool
	ReplacesAll  bool // the request is AlterConfigs, which deletes the dynamic settings that it does not name
	Edits        []Edit
}

// Edit is the change of one key.
type Edit struct {
	Key, Value string
	Op         kmsg.IncrementalAlterConfigOp
}

// After returns the settings that the broker has once it has applied a change. It also returns the keys that the change names or
// deletes.
func (r Running) After(c Change) (_ Running, keys []string) {
	source := &r.OfBroker
	if c.IsForCluster {
		source = &r.OfCluster
	}
	values := map[string]string{}
	if c.ReplacesAll {
		keys = slices.Sorted(maps.Keys(*source))
	} else {
		maps.Copy(values, *source)
	}
	for _, e := range c.Edits {
		keys = append(keys, e.Key)
		old, given := items(values[e.Key]), items(e.Value)
		others := slices.DeleteFunc(old, func(item string) bool { return slices.Contains(given, item) })
		switch e.Op {
		case kmsg.IncrementalAlterConfigOpDelete:
			delete(values, e.Key)
		case kmsg.IncrementalAlterConfigOpAppend:
			values[e.Key] = strings.Join(append(others, given...), ",")
		case kmsg.IncrementalAlterConfigOpSubtract:
			values[e.Key] = strings.Join(others, ",")
		default:
			values[e.Key] = strings.TrimSpace(e.Value)
		}
	}
	*source = values
	return r, keys
}

func items(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }
