package historystore_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/history"
)

func TestLogSamplesAreThinnedAndExpire(t *testing.T) {
	run(t, options(coordinator.HistoryConfig{Retention: 12 * time.Hour}), func(w *world) {
		var latest history.LogSample
		for i := range int64(60) {
			latest = history.LogSample{At: time.Now().UnixMilli(), TopicID: [16]byte{7}, Starts: []int64{history.None, i}, Ends: []int64{history.None, 10 * i}}
			if err := w.AddLogSamples(w.Context(), map[string][]history.LogSample{"orders": {latest}}); err != nil {
				w.Fatal(err)
			}
			<-time.After(time.Minute)
		}
		expect := func(count int) {
			w.Helper()
			all, err := w.LogSamples(w.Context(), "orders")
			if err != nil || len(all) != count || !reflect.DeepEqual(all[count-1], latest) {
				w.Errorf("%v, %v; want %d samples", all, err, count)
			}
		}
		w.crash()
		expect(60)
		w.want(w.read("orders", history.Query{}), "") // a group with the topic's name
		<-time.After(8 * time.Hour)
		expect(6)
		if w.HistoryStats().Bytes == 0 {
			w.Error("the samples do not count towards the size of the history")
		}
		<-time.After(5 * time.Hour)
		if bytes, _ := w.stored(); bytes != 0 {
			w.Errorf("%d bytes have not expired", bytes)
		}
	})
}
