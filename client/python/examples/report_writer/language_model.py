"""Streams a chat completion from an OpenAI-compatible API."""

import json
import os
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

import httpx

import penstock

MAX_OUTPUT_TOKENS = 800
DEFAULT_RETRY_AFTER = 10

http = httpx.AsyncClient(timeout=60)


@dataclass
class Completion:
    text: str = ""
    tokens: int | None = None


def estimate_tokens(prompt: str) -> int:
    return len(prompt.encode()) // 3 + MAX_OUTPUT_TOKENS


async def complete(prompt: str, on_text: Callable[[str], Awaitable[None]]) -> Completion:
    url = f"{os.environ['OPENAI_BASE_URL'].rstrip('/')}/chat/completions"
    headers = {"Authorization": f"Bearer {os.environ['OPENAI_API_KEY']}"}
    request = {
        "model": os.environ["OPENAI_MODEL"],
        "messages": [{"role": "user", "content": prompt}],
        "max_completion_tokens": MAX_OUTPUT_TOKENS,
        "stream": True,
        "stream_options": {"include_usage": True},
    }
    completion = Completion()
    async with http.stream("POST", url, json=request, headers=headers) as response:
        check_status(response)
        rest = b""
        # aiter_lines would also split at Unicode line separators, which JSON strings may contain.
        async for received in response.aiter_bytes():
            *lines, rest = (rest + received).split(b"\n")
            for data in (line.removeprefix(b"data:").strip() for line in lines if line.startswith(b"data:")):
                if data == b"[DONE]":
                    return completion
                chunk = json.loads(data)
                if chunk.get("error"):
                    raise penstock.Retry(f"the model failed: {chunk['error']}")
                if chunk.get("usage"):
                    completion.tokens = chunk["usage"]["total_tokens"]
                if chunk.get("choices") and (text := chunk["choices"][0]["delta"].get("content")):
                    completion.text += text
                    await on_text(text)
    raise penstock.Retry("the model's response ended early")


def check_status(response: httpx.Response) -> None:
    if response.status_code == 429:
        # All tenants share the provider's limit, so this pauses every report.
        after = response.headers.get("Retry-After", "")
        delay = int(after) if after.isdigit() else DEFAULT_RETRY_AFTER
        raise penstock.Retry("the provider's rate limit was reached", delay=delay, cool="type")
    if response.status_code in (400, 404, 422):
        raise penstock.Reject(f"the provider rejected the request with status {response.status_code}")
    response.raise_for_status()
