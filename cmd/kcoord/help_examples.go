package main

// examples has the command lines that the help of a command shows.
var examples = map[string][]string{
	"demo":           {"kcoord demo"},
	"dev":            {"kcoord dev", "kcoord dev --data kcoord-data --listen 127.0.0.1:19092"},
	"serve":          {"kcoord serve --config kcoord.yaml", "kcoord serve --upstream 127.0.0.1:19092 --data kcoord-data --admin 127.0.0.1:9094"},
	"guard":          {"kcoord guard --unit kafka.service"},
	"init":           {"kcoord init --nodes kafka1,kafka2,kafka3 --ca /etc/kafka/ca.crt"},
	"check":          {"kcoord check --config kcoord.yaml", "kcoord check --watch --upstream 127.0.0.1:9092"},
	"watch":          {"kcoord watch --upstream 127.0.0.1:9092 --data kcoord-data"},
	"status":         {"kcoord status", "kcoord status --admin 127.0.0.1:9094 -o json"},
	"config explain": {"kcoord config explain group.max.size --config kcoord.yaml"},
	"config reload":  {"kcoord config reload", "kcoord config reload --config kcoord.yaml -o json"},
	"token create":   {"kcoord token create read alice --file tokens.txt"},

	"groups list":         {"kcoord groups list", "kcoord groups list --pattern 'billing.*' --only-with-lag"},
	"groups describe":     {"kcoord groups describe billing"},
	"groups watch":        {"kcoord groups watch billing"},
	"groups history":      {"kcoord groups history billing --since 2h"},
	"groups member-check": {"kcoord groups member-check"},
	"groups dismiss":      {"kcoord groups dismiss billing", "kcoord groups dismiss --pattern 'test-.*' --yes"},
	"groups cure":         {"kcoord groups cure billing --dry-run", "kcoord groups cure billing --topic returns"},
	"groups take":         {"kcoord groups take 'billing.*' --dry-run"},
	"groups give-back":    {"kcoord groups give-back billing --dry-run"},

	"offsets list": {"kcoord offsets list billing"},
	"offsets reset": {
		"kcoord offsets reset billing --topic orders --to-earliest --dry-run",
		"kcoord offsets reset billing --all-topics --by-duration 2h",
	},
	"offsets set":     {"kcoord offsets set billing orders:0=42"},
	"offsets history": {"kcoord offsets history billing --since 2h"},
	"offsets undo":    {"kcoord offsets undo billing", "kcoord offsets undo --all-groups --dry-run"},
	"offsets restore": {"kcoord offsets restore billing --at 2h"},

	"txns retire":   {"kcoord txns retire 'billing-.*' --unused-for 1h"},
	"txns list":     {"kcoord txns list --state Ongoing"},
	"txns abort":    {"kcoord txns abort billing-1", "kcoord txns abort --in-doubt"},
	"txns commit":   {"kcoord txns commit billing-1"},
	"txns describe": {"kcoord txns describe billing-1"},
	"txns explain":  {"kcoord txns explain billing-1", "kcoord txns explain --group billing", "kcoord txns explain 'billing-.*'"},

	"record list":   {"kcoord record list --group billing", "kcoord record list --transactional-id billing-1"},
	"record decode": {"kcoord record decode records.jsonl"},
	"downgrade":     {"kcoord downgrade --to 3.9 --dry-run", "kcoord downgrade --to 3.9 --source 127.0.0.1:9092 --dry-run"},
	"upgrade":       {"kcoord upgrade --to 4.4"},
	"backup save":   {"kcoord backup save kcoord.backup"},
}
