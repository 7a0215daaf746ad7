package cli

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/text/table"
)

// PrintQuarantined prints resp if the flags ask for machine-readable output. Otherwise it prints a paragraph for each unreadable
// record, because a table would be too narrow for the descriptions. The map is keyed by id, and noun names the kind of id, such
// as "group".
func (a *AdminFlags) PrintQuarantined(resp proto.Message, noun string, records map[string][]*adminpb.UnreadableRecord) error {
	if a.IsData() {
		return a.PrintData(resp)
	}
	if len(records) == 0 {
		fmt.Printf("no %s is in quarantine\n", noun)
	}
	for _, id := range slices.Sorted(maps.Keys(records)) {
		fmt.Printf("%s  %d unreadable\n", table.Plain(id), len(records[id]))
		for _, r := range records[id] {
			fmt.Printf("  %s\n  key    %s\n  value  %s\n", table.Plain(r.GetProblem()), a.formatHex(r.GetKey()), a.formatHex(r.GetValue()))
		}
	}
	return nil
}

// formatHex returns bytes as hexadecimal digits, shortened to fit on the terminal.
func (a *AdminFlags) formatHex(b []byte) string {
	width := OutputStyle(a.Output).Width
	fits := max(width-len("  value  … 1000000 bytes"), 16) / 2
	if width == 0 || len(b) <= fits {
		return hex.EncodeToString(b)
	}
	return fmt.Sprintf("%x… %d bytes", b[:fits], len(b))
}
