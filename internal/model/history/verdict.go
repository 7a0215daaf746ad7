package history

// Verdict is the reason why restore.Judge has classified a commit as it did: it explains the event's fields Kind and Standing. It
// is never stored.
type Verdict uint8

// The verdicts. PastDeleted is an observed fact, and the others are only suspicions.
const (
	NoVerdict Verdict = iota
	PastDeleted
	MayBeDeleted
	CameOnce
	MayBeWork
	MuchFurther
	SmallStep
	MayBeAssigned
	MayBeOwnEdit
	BetweenPolls
	MayBeRetry
	MadeUp
)

var sentences = [...]string{
	PastDeleted:   "the broker had deleted the next records",
	MayBeDeleted:  "the broker may have deleted the next records",
	CameOnce:      "it may have been a tool, because it committed only once",
	MayBeWork:     "it may have been a tool, or an application with a tool's client id",
	MuchFurther:   "it may have been a burst, or a skip",
	SmallStep:     "it may have been a tool, but the step has the usual size",
	MayBeAssigned: "it may have been a script, or the consumers may have changed to assign()",
	MayBeOwnEdit:  "a consumer may have changed its own metadata",
	BetweenPolls:  "a consumer may have read these records between two polls",
	MayBeRetry:    "it may have been the late retry of an earlier commit",
	MadeUp:        "it may have been the late retry of an earlier commit, and the consumer has caught up",
}

// Sentence explains the verdict to a user.
func (v Verdict) Sentence() string { return sentences[v] }
