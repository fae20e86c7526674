package tickets

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTicketIsRedeemedOnceAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var set, other Set[string]
		first, second, late := set.Issue("first"), set.Issue("second"), set.Issue("late")
		expect := func(what string, set *Set[string], ticket, wanted string) {
			t.Helper()
			if opened, isValid := set.Redeem(ticket); opened != wanted || isValid != (wanted != "") {
				t.Errorf("%s opens %q (%v), wanted %q", what, opened, isValid, wanted)
			}
		}
		expect("no ticket", &set, "", "")
		expect("a changed ticket", &set, "x"+first[1:], "")
		expect("another set's ticket", &other, first, "")
		expect("a ticket", &set, first, "first")
		expect("a used ticket", &set, first, "")
		time.Sleep(Lifetime - time.Second)
		expect("a ticket in its last second", &set, second, "second")
		time.Sleep(2 * time.Second)
		expect("an expired ticket", &set, late, "")
	})
}
