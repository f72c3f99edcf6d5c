package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

const pythonStepFails = `
from magne_actors import Worker, current
worker = Worker()

def find_stock(): raise KeyError("no stock")

@worker.task(durable=True)
def order():
    current().step("charge", lambda: 1)
    current().step("ship", find_stock)

worker.run()
`

const nodeStepFails = `
const { Worker, current } = require(process.env.SDK)
const worker = new Worker()
function find_stock() { throw new Error('no stock') }
worker.task('order', async () => {
  const job = current()
  await job.step('charge', () => 1)
  await job.step('ship', find_stock)
}, { durable: true })
worker.run()
`

func TestPageShowsTheRetryOfAStep(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for program, arguments := range map[string]string{
		"python3": fmt.Sprintf("-B, -c, %q", pythonStepFails),
		"node":    fmt.Sprintf("-e, %q", nodeStepFails),
	} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			a := instance.Start(t, instance.Setup{Pools: fmt.Sprintf(
				"shop: {store: true, mode: process, workers: 1, retry: {initial: 10h, max: 10h}, process: {command: [%q, %s], env: {PYTHONPATH: %q, SDK: %q}}}",
				testenv.Program(t, program), arguments, testenv.File(t, "sdk/python"), testenv.File(t, "sdk/node"))})
			v := visit{t: t, app: a}
			v.sendAndAwait("o", store.Waiting, "order")
			a.Settled("shop", 1)
			v.request(http.MethodGet, "job?id=o", "", "find_stock")
			v.request(http.MethodGet, "job?id=o", "", "attempt 1 of the step")
			testenv.Eventually(t, "the table of tasks counts the job", func() (bool, any) {
				page := v.request(http.MethodGet, "", "", "shop")
				return strings.Contains(page, "Retrying a step: 1 job"), page
			})
		})
	}
}
