package cli

import (
	"encoding/hex"
	"fmt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/table"
)

// PrintUnreadable prints a paragraph for each record. A table would be too narrow for the descriptions.
func (a *AdminFlags) PrintUnreadable(id string, records ...*adminpb.UnreadableRecord) {
	fmt.Printf("%s  %d unreadable\n", table.Plain(id), len(records))
	for _, r := range records {
		fmt.Printf("  %s\n  key    %s\n  value  %s\n", table.Plain(r.GetProblem()), a.formatHex(r.GetKey()), a.formatHex(r.GetValue()))
	}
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
