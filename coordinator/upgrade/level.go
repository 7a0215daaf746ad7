package upgrade

import (
	"fmt"

	"github.com/kcoord/kcoord/metadataversion"
)

// Level says what a release of kcoord can serve. Each level includes the lower ones. Releases without levels have 0.
type Level int16

// The levels.
const (
	ConsumerGroups Level = iota + 1
	// Owners leaves groups and transactional ids to the broker, and moves them. The data needs this level only while
	// Finalized.IsMoving.
	Owners

	// OwnLevel is the level of this build.
	OwnLevel = Owners
)

// levelFeature is the name of the level among the ledger's features. It is stored there because all releases refuse to
// start, and to lead, with a feature that they do not know.
const levelFeature = "kcoord.level"

// movingFeature is Finalized.IsMoving among the ledger's features.
const movingFeature = "kcoord.moves"

// levels has the addition of each level, and the feature of Kafka that turns it on.
var levels = [Owners]struct {
	name    string
	feature metadataversion.Feature
}{
	ConsumerGroups: {"consumer groups", metadataversion.GroupVersion},
}

// String returns the addition of the level, such as "consumer groups".
func (l Level) String() string {
	if l == Owners {
		return "moves between kcoord and the broker"
	}
	if l < 1 || l > OwnLevel {
		return fmt.Sprint("level ", int16(l))
	}
	return levels[l].name
}

// NotServedError means that a feature is off, or that a node of the quorum cannot serve it.
type NotServedError struct {
	Level  Level
	Reason error
}

func (e *NotServedError) Error() string {
	return fmt.Sprintf("%s are not served: %v", e.Level, e.Reason)
}

// Require returns nil if the addition of a level may be used, and otherwise a *NotServedError or an error of the
// backend. The first successful call waits until the level is stored. From then on, older releases refuse the data.
func (v *Versions) Require(l Level) error {
	if l == Owners {
		return v.SetMoving(true)
	}
	if isStored, err := v.Finalized().allows(l); isStored || err != nil {
		return err
	}
	if v.o.CheckLevel != nil {
		if err := v.o.CheckLevel(l); err != nil {
			return &NotServedError{l, err}
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.Finalized()
	if isStored, err := f.allows(l); isStored || err != nil {
		return err
	}
	f.Level, f.Epoch = l, f.Epoch+1
	if err := v.store(v.ledger.with(f)); err != nil {
		return err
	}
	v.o.Log.Info().Int16(levelFeature, int16(l)).Msgf("%s are now in use: releases of kcoord without them will refuse this data", l)
	return nil
}

// CheckOwners returns a *NotServedError until all nodes of the quorum have the level Owners. It stores nothing.
func (v *Versions) CheckOwners() error {
	if v.Finalized().hadOwners {
		return nil
	}
	return v.checkOwners()
}

// KeepOwners notes that all nodes have had the level Owners. CheckOwners then succeeds even if an older release returns,
// because the broker's groups must not start again without their offsets. Older releases ignore the note.
func (v *Versions) KeepOwners() error {
	if v.o.CheckLevel == nil || v.Finalized().hadOwners {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	l := v.ledger.with(v.Finalized())
	l.HadOwners = true
	return v.store(l)
}

func (v *Versions) checkOwners() error {
	if v.o.CheckLevel == nil || v.IsMoving() {
		return nil
	}
	if err := v.o.CheckLevel(Owners); err != nil {
		return &NotServedError{Owners, err}
	}
	return nil
}

// IsMoving returns Finalized.IsMoving.
func (v *Versions) IsMoving() bool { return v.Finalized().IsMoving }

// SetMoving changes Finalized.IsMoving, and waits until that is durable.
func (v *Versions) SetMoving(is bool) error {
	if v.IsMoving() == is {
		return nil
	}
	if err := v.checkOwners(); err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.Finalized()
	f.IsMoving, f.Epoch = is, f.Epoch+1
	return v.store(v.ledger.with(f))
}

// NeededLevel returns the lowest level of a release that can serve the stored data now.
func (f Finalized) NeededLevel() Level {
	if f.IsMoving {
		return max(f.Level, Owners)
	}
	return f.Level
}

// allows reports whether a level is stored already. It fails if the level's feature is off.
func (f Finalized) allows(l Level) (isStored bool, err error) {
	if feature := levels[l].feature; f.Levels[feature] == 0 {
		return false, &NotServedError{l, fmt.Errorf("%s is 0: turn it on with kcoord upgrade --to %s", feature, max(f.Version, feature.Since(1)))}
	}
	return f.Level >= l, nil
}

// levelAfterRewrite returns the level that the data needs once the records of all features that are off are deleted.
func (f Finalized) levelAfterRewrite() Level {
	l := f.Level
	for l > 0 && f.Levels[levels[l].feature] == 0 {
		l--
	}
	return l
}

// withoutUnreadable turns off the features of levels whose records a rewrite for the target deletes. Kafka allows them
// at any metadata.version, but the rewrite must not delete the records of groups that are still served.
func withoutUnreadable(to metadataversion.Target) metadataversion.Target {
	for _, l := range levels[1:] {
		if to.Version < l.feature.Since(1) {
			to.Levels[l.feature] = 0
		}
	}
	return to
}
