package recordbatch

// Scanned is a batch with its decompressed records. In the old formats, it is a message or a wrapper of messages.
type Scanned struct {
	Batch   // zero in the old formats
	Records []Record
	Next    int64 // the offset after the batch
}

// Scanner reads fetched records of all formats and codecs. It reuses its memory. The zero value is ready for use.
type Scanner struct {
	codecs  codecs
	scanned Scanned
}

// Scan calls visit for each complete batch in data, until visit fails. The batch is valid during the call. A batch may
// expand to maxPlain bytes.
func (s *Scanner) Scan(data []byte, maxPlain int, visit func(*Scanned) error) error {
	in, out := reader{data: data, maxPlain: maxPlain, codecs: &s.codecs}, &s.scanned
	for in.next() {
		*out = Scanned{Records: out.Records[:0], Next: in.nextOffset}
		if in.magic == 2 {
			out.Batch = in.batch
		}
		for r := range in.records {
			out.Records = append(out.Records, r)
		}
		if in.err != nil {
			break
		}
		if err := visit(out); err != nil {
			return err
		}
	}
	return in.err
}
