package guide_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/httptask"
)

func Example_throttles() {
	ctx := context.Background()
	type Export struct {
		Tenant int `json:"tenant"`
	}
	geocode := magne.Func[string, string]{Name: "geocode", RateLimit: "10/s"}
	export := magne.Func[Export, string]{Name: "export", MaxRunning: 2, Per: "kwarg:tenant"}

	doGeocode := func(_ context.Context, address string) (string, error) { return "found " + address, nil }
	doExport := func(_ context.Context, e Export) (string, error) { return fmt.Sprint(e.Tenant, ".csv"), nil }
	m, stop := start(magne.Options{}, geocode.Do(doGeocode), export.Do(doExport))
	defer stop()

	place, err := geocode.Call(ctx, m, "Main Street")
	check(err)
	fmt.Println(place)
	file, err := export.Call(ctx, m, Export{Tenant: 7})
	check(err)
	fmt.Println(file)
	// Output:
	// found Main Street
	// 7.csv
}

func Example_rateLimited() {
	responses := make(chan http.Response, 2) // stands for an API that refuses the first call
	responses <- http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {"1"}}}
	responses <- http.Response{StatusCode: http.StatusOK}

	ask := magne.Func[string, int]{Name: "ask", MaxRunning: 2, Per: "arg:0"}
	m, stop := start(magne.Options{}, ask.Do(func(context.Context, string) (int, error) {
		response := <-responses
		if response.StatusCode == http.StatusTooManyRequests {
			return 0, task.RateLimited(errors.New("429"), httptask.RetryAfter(response.Header.Get("Retry-After")))
		}
		return response.StatusCode, nil
	}))
	defer stop()

	status, err := ask.Call(context.Background(), m, "acme")
	check(err)
	fmt.Println(status)
	// Output: 200
}
