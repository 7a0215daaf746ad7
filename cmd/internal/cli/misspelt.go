package cli

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/text/suggest"
)

// These limits keep the search for similar names short. A suggestion for a misspelt name is optional, so it must not hold up a
// command.
const (
	suggestionTimeout = 5 * time.Second
	maxSuggestions    = 3
	maxDeletedGroups  = 1000 // how many deleted groups are considered for a suggestion
)

// unknownGroup matches the messages about a group that may not exist, up to its quoted id. Many of these messages come from the
// server, which may run another release, so only their text identifies them.
var unknownGroup = regexp.MustCompile(`(?:there is no group|no group (?:of kcoord )?matches|the broker owns group|the history of group|kcoord does not have) ("(?:[^"\\]|\\.)*")(?: to copy| whose offsets could be shifted)?`)

// SuggestGroups extends the error of a command. After each unknown group that the error mentions, it suggests a group with a
// similar name. The exit code stays the same.
func (a *AdminFlags) SuggestGroups(ctx context.Context, err error) error {
	ctx, cancel := context.WithTimeout(ctx, suggestionTimeout)
	defer cancel()
	asked := 0
	return rewordedError{err, unknownGroup.ReplaceAllStringFunc(err.Error(), func(text string) string {
		id, err := strconv.Unquote(unknownGroup.FindStringSubmatch(text)[1])
		if err != nil || asked == maxSuggestions {
			return text
		}
		asked++
		return text + a.groupHint(ctx, id)
	})}
}

// WarnIfMisspelt warns if there is no group with this id, but one with a similar id.
func (a *AdminFlags) WarnIfMisspelt(ctx context.Context, id string) {
	if hint := a.groupHint(ctx, id); hint != "" {
		PrintWarnings([]string{fmt.Sprintf("there is no group %q%s", id, hint)})
	}
}

// groupHint suggests a group with a name similar to id, as a suggest.Hint. It considers the groups of kcoord and of the broker,
// and deleted groups.
func (a *AdminFlags) groupHint(ctx context.Context, id string) string {
	ctx, cancel := context.WithTimeout(ctx, suggestionTimeout)
	defer cancel()
	length := utf8.RuneCountInString(id)
	similarLength := fmt.Sprintf("(?s).{%d,%d}", max(length-suggest.MaxEdits, 0), length+suggest.MaxEdits)
	var known []string
	_ = a.StreamAPI(ctx, func(ctx context.Context, api API) error { // after an error, there are fewer candidates
		listed, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{Pattern: similarLength, Broker: true})
		if err != nil {
			return err
		}
		for _, g := range slices.Concat(listed.GetGroups(), listed.GetBrokerGroups()) {
			known = append(known, g.GetGroup())
		}
		deleted, err := api.ListDeletedGroups(ctx, &adminpb.ListDeletedGroupsRequest{Pattern: similarLength, Limit: maxDeletedGroups})
		for _, g := range deleted.GetGroups() {
			known = append(known, g.GetGroup())
		}
		return err
	})
	return suggest.Hint(id, slices.Values(known))
}

// SuggestTopics warns if a group has no offsets for a wanted topic, but has offsets for a topic with a similar name.
func (a API) SuggestTopics(ctx context.Context, group string, wanted []*adminpb.TopicPartitions) {
	if len(wanted) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, suggestionTimeout)
	defer cancel()
	resp, _ := a.ListOffsets(ctx, &adminpb.ListOffsetsRequest{Group: group, Broker: true}) // after an error, there are no candidates
	known := map[string]bool{}
	for _, o := range resp.GetOffsets() {
		known[o.GetTopic()] = true
	}
	for _, t := range wanted {
		if hint := suggest.Hint(t.GetTopic(), maps.Keys(known)); hint != "" {
			PrintWarnings([]string{fmt.Sprintf("group %q has no offsets for topic %q%s", group, t.GetTopic(), hint)})
		}
	}
}
