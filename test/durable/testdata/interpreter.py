"""Interprets the cases of sdk/testdata/durable.json. It is a worker, or with a file of cases runs them on the fake."""

import asyncio
import concurrent.futures
import contextvars
import json
import os
import random
import sys
import time

from magne_actors import (
    Discard,
    JobFailed,
    Jobs,
    RetryPolicy,
    StepFailed,
    WaitTimeout,
    Worker,
    current,
    job,
)

worker = Worker(concurrency=30)
IS_FAKE = len(sys.argv) > 1


def log(path, *words):
    with open(path, "a") as file:
        file.write(" ".join(words) + "\n")


@worker.task
def child(args):
    log(args[0], "child", args[1])


@worker.task(unique="task")
def unique(case):
    log(case["log"], "child", "unique")


class Run:
    """Its coroutines use the async methods of the task."""

    def __init__(self, case):
        self.case = case
        self.t = current()
        self.trace = []
        self.calls = {}
        self.heard = set()

    def count(self, text):
        with open(self.case["log"]) as file:
            return file.read().count(text)

    async def run(self):
        log(self.case["log"], "run")
        await self.sequence(self.case["changed" if self.count("effect /deploy") else "ops"], "/")
        return {"trace": list(self.trace), "calls": dict(self.calls)}

    async def sequence(self, ops, prefix):
        for op in ops:
            await getattr(self, "do_" + op["op"])(op, prefix + op.get("id", op.get("name", "")))

    async def function(self, op, token, trace):
        log(self.case["log"], "attempt", token)
        if "hangs" in op and self.count(f"attempt {token}\n") <= op["hangs"]:
            await self.pause(3600)
        await self.pause(op.get("ms", 0) / 1000)
        while "until" in op and not self.count(f"/{op['until']}\n"):
            await self.pause(0.01)
        attempt = self.count(f"attempt {token}\n")
        if attempt <= op.get("fails", 0) and op.get("limited"):
            from magne_actors import RateLimited  # the earlier SDKs of TestUpgrade lack it

            raise RateLimited("429", after="0.01")
        if attempt <= op.get("fails", 0):
            raise ValueError(f"attempt {attempt}")
        log(self.case["log"], "effect", token, *trace)
        return token.ljust(op.get("size", 0))

    async def do_step(self, op, token):
        backoff = (10 if IS_FAKE else 0.2) if op.get("slow") else 0.01
        retrying = self.t.with_retry(RetryPolicy(max_attempts=op.get("attempts"), initial=backoff, max=backoff))
        if "timeout" in op:
            retrying = retrying.with_timeout(op["timeout"] / 1000)
        self.calls[token] = len(self.trace)
        result = await self.step(retrying, op["name"], op, token, list(self.trace))
        if result.strip() != token:
            raise Discard(f"{token} has got the result of {result.strip()}")
        log(self.case["log"], "saw", token)
        self.trace.append(token)

    async def do_sleep(self, op, token):
        await self.call("sleep", op["name"], op.get("ms", 0) / 1000)
        self.trace.append(token)

    async def do_wait(self, op, token):
        _, value = await self.call("wait_any", op["names"], op.get("ms", 0) / 1000)
        self.trace.append(f"{token}={value}")

    async def do_gather(self, op, token):
        await self.call("gather", op["name"], [job(child, [self.case["log"], token])] * op["n"], 3600)
        self.trace.append(token)

    async def do_send(self, op, token):
        self.t.send(child, [self.case["log"], token, str(op.get("random") and random.random())])

    async def do_loop(self, op, token):
        for i in range(op["n"]):
            if op.get("until") in self.heard:
                break
            await self.sequence(op["body"], f"{token}-{i}/")

    async def do_try(self, op, token):
        try:
            await self.sequence(op["body"], token + "?/")
        except (StepFailed, WaitTimeout):
            self.trace.append(token)
            await self.sequence(op["catch"], token + "!/")
            if op.get("raises"):
                raise

    async def do_listen(self, op, token):
        async def listen():
            value = await self.t.await_for(op["name"], 3600)
            self.heard.add(op["name"])
            self.trace.append(f"{token}={value}")
            log(self.case["log"], "heard", op["name"])

        listener = asyncio.ensure_future(listen())
        if "body" in op:
            body = asyncio.ensure_future(self.sequence(op["body"], token + "/"))
            await asyncio.wait([listener, body], return_when=asyncio.FIRST_COMPLETED)

    async def do_select(self, op, token):
        waits = [[{"op": "wait", "names": [name], "ms": 3600000}] for name in op["names"]]
        for i in range(op["n"]):
            await self.do_race({"branches": waits}, token)
            await self.sequence(op["body"], f"{token}-{i}/")

    async def do_deadline(self, op, token):
        body = asyncio.ensure_future(self.sequence(op["body"], token + "?/"))
        deadline = asyncio.ensure_future(self.t.asleep(op["name"], op.get("ms", 0) / 1000))
        await asyncio.wait([body, deadline], return_when=asyncio.FIRST_COMPLETED)
        if body.cancel():
            self.trace.append(token)
            await self.sequence(op["catch"], token + "!/")

    async def do_timer(self, op, token):
        try:
            await asyncio.wait_for(self.sequence(op["body"], token + "?/"), op["ms"] / 1000)
        except asyncio.TimeoutError:
            await self.sequence(op["catch"], token + "!/")

    async def do_all(self, op, token):
        await asyncio.gather(*(self.sequence(ops, token + "/") for ops in op["branches"]))

    async def do_race(self, op, token):
        tasks = [asyncio.ensure_future(self.sequence(ops, token + "/")) for ops in op["branches"]]
        try:
            if len(tasks) > 2:
                await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            else:
                await next(iter(asyncio.as_completed(tasks)))
        finally:
            for task in tasks:
                task.cancel()

    async def pause(self, seconds):
        await asyncio.sleep(seconds)

    async def step(self, retrying, name, *args):
        return await retrying.astep(name, self.function, *args)

    async def call(self, method, *args):
        return await getattr(self.t, "a" + method)(*args)


class BlockingRun(Run):
    """Its coroutines never suspend, and its branches are threads."""

    async def pause(self, seconds):
        time.sleep(seconds)

    async def step(self, retrying, name, *args):
        return retrying.step(name, lambda: block(self.function(*args)))

    async def call(self, method, *args):
        return getattr(self.t, method)(*args)

    async def do_all(self, op, token):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            futures = [
                pool.submit(contextvars.copy_context().run, block, self.sequence(ops, token + "/"))
                for ops in op["branches"]
            ]
        for future in futures:
            future.result()


def block(coroutine):
    try:
        coroutine.send(None)
    except StopIteration as stop:
        return stop.value


async def interpret(case):
    return await Run(case).run()


def run_on_fake(case):
    fake = Jobs.fake("work", worker=worker)
    for _ in range(case.get("sends", 1)):
        if case.get("unique"):
            fake.options(delay=5).send(unique, case)
        else:
            fake.options(id="job").send("interpret", case)
    try:
        for i, signal in enumerate(case.get("signals", [])):
            if "ms" in signal or "on" in signal:
                fake.advance(signal.get("ms", 0) / 1000)
            fake.signal("job", signal["name"], i)
        fake.drain()
        log(case["log"], "result", json.dumps(fake.status("job").result))
    except (Discard, JobFailed, WaitTimeout) as e:
        log(case["log"], "error", str(e))


worker.task(name="interpret", durable=True)(
    interpret if os.environ["STYLE"] == "asyncio" else lambda case: block(BlockingRun(case).run())
)
if IS_FAKE:
    with open(sys.argv[1]) as cases, concurrent.futures.ThreadPoolExecutor(8) as threads:
        list(threads.map(run_on_fake, json.load(cases)))
else:
    worker.run()
