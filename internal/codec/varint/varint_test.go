package varint

import "testing"

func TestReaderFindsDamage(t *testing.T) {
	const whole = "\xd7\x04\x04abcd"
	records := []string{"\xd7\x04\x03abcd"} // a negative length
	for size := range len(whole) + 1 {
		records = append(records, whole[:size])
	}
	for _, record := range records {
		r := Reader{Rest: []byte(record)}
		n, sized, fixed := r.Int(), r.Sized(), r.Bytes(2)
		isRight := n == -300 && string(sized) == "ab" && string(fixed) == "cd"
		if isRight != (record == whole) || r.IsDamaged == isRight || len(r.Rest) > 0 {
			t.Errorf("%q: got %d, %q, %q and %+v", record, n, sized, fixed, r)
		}
	}
}
