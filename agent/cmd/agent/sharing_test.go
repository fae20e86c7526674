package main

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"testing"
)

func (p *pod) post(path string, body fields, answer any) {
	p.t.Helper()
	must(p.t, json.NewDecoder(p.request("POST", path, body).Body).Decode(answer))
}

func TestAWorkerSharesChunksWithItsTokenUntilItsCommandStarts(t *testing.T) {
	first, second := startPod(t), startWorker(t)
	first.openKey()
	first.start(1, "echo 42 >output/answer", nil)
	first.end()
	root, parts := first.snapshot()
	order := fields{"seed": seed, "salt": salt, "inputs": root, "shares": true}
	first.openFrom(parts, order)
	var shared struct {
		Token string
		Has   []string
	}
	first.post("/share", fields{"names": slices.Collect(maps.Keys(parts))}, &shared)
	equal(t, "shared root, index and content", len(shared.Has), 3)

	for _, step := range []int{2, 2, 3} {
		var opened struct {
			Missing []string
			Step    int
		}
		second.post("/open", order, &opened)
		equal(t, "step", opened.Step, step)
		_, text := second.call("POST", "/fetch", fields{"address": first.address, "token": shared.Token, "names": opened.Missing})
		equal(t, "result", text, `{"failed":[],"untried":[]}`+"\n")
	}
	second.openFrom(nil, order)
	second.start(2, "cat input/answer", nil)
	equal(t, "input", second.log(), "42\n")

	status := func(method, path, token string) int {
		request, err := http.NewRequest(method, "http://"+first.address+":29399"+path, nil)
		must(t, err)
		request.Header.Set("Authorization", "Bearer "+token)
		answer, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		must(t, err)
		answer.Body.Close()
		return answer.StatusCode
	}
	equal(t, "with the token", status("GET", "/shared/"+root, shared.Token), 200)
	equal(t, "without it", status("GET", "/shared/"+root, ""), 403)
	equal(t, "writing", status("PUT", "/parts/"+root, shared.Token), 403)
	for _, path := range []string{"/share", "/fetch", "/snapshot", "/exec"} {
		equal(t, path, status("POST", path, shared.Token), 403)
	}
	first.start(2, "true", nil)
	equal(t, "after the start", status("GET", "/shared/"+root, shared.Token), 403)
}
