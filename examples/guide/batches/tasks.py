from magne_actors import Jobs, Worker, batched


class Model:
    """Stands in for a real model. Like many, it fails for the whole list if one text is invalid."""

    def encode(self, texts: list[str]) -> list[list[float]]:
        return [[len(text), 0.5 / len(text)] for text in texts]


models = {"text": Model()}
jobs = Jobs()
worker = Worker(concurrency=128, jobs=jobs)


@batched(64)
def encode(texts: list[str]) -> list[list[float]]:
    return models["text"].encode(texts)


@worker.task(retry=1)
async def embed(text: str) -> list[float]:
    return await encode(text)  # in a plain task: encode.blocking(text)
