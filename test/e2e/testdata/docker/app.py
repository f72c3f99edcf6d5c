"""The web application that the workflow runs with compose.yaml. Each request waits for a job."""

from tasks import jobs, report


async def app(scope, receive, send):
    if scope["type"] == "http":
        result = await jobs.acall(report, "sales")
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": result.encode()})
