package rqlitepp

import (
	"strings"
	"testing"
)

func inlined(search *callerSearch) string { return search.nearest() }

// below calls the function under so many more frames.
func below(frames int, function func()) {
	if frames == 0 {
		function()
	} else {
		below(frames-1, function)
	}
}

func TestTheNearestCallerFollowsTheStack(t *testing.T) {
	search := &callerSearch{matches: func(function string) bool {
		return strings.HasSuffix(function, ".inlined") || strings.HasSuffix(function, ".below")
	}}
	for i := 0; i < 2; i++ { // the second time from the cache
		found := []string{search.nearest(), inlined(search)}
		below(1, func() { found = append(found, search.nearest(), inlined(search)) })
		if actual := strings.Join(found, ","); actual != ",rqlitepp.inlined,rqlitepp.below,rqlitepp.inlined" {
			t.Error(actual)
		}
	}
}

func BenchmarkCallerNeedsWriteLock(b *testing.B) {
	below(20, func() {
		for i := 0; i < b.N; i++ {
			callerNeedsWriteLock()
		}
	})
}
