"""Reads a whole output stream through a library, and applies its restart markers."""

from kit.driver import Driver, Json
from kit.problem import Problem


def read_output(driver: Driver, request: Json) -> Json:
    """Sends a `stream` request, and returns the fields of the step `output`. Raises Problem for an error or a gap."""
    number = driver.send(request)
    if error := driver.answer(number, "stream").get("error"):
        raise Problem(f"stream: {error}")
    entries, valid = [], {}
    position = request.get("after", 0)
    while True:
        event = driver.event(lambda event: event["event"] == "output" and event["of"] == number, "output")
        if "error" in event:
            raise Problem(f"the stream failed after position {position}: {event['error']}")
        if event["kind"] == "end":
            break
        position += 1
        if int(event["position"]) != position:
            raise Problem(f"expected position {position}, got {event}")
        if event["kind"] == "item":
            entries.append(event.get("value"))
            valid[position] = event
        else:
            entries.append("RESTART")
            for obsolete in event.get("discards") or []:
                valid.pop(int(obsolete), None)
    return {
        "entries": entries,
        "values": [item.get("value") for item in valid.values()],
        "steps": [item.get("step") or "" for item in valid.values()],
        "end": event["task"],
    }
