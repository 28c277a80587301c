"""The calls about queues, schedules, throttles and bulk jobs: what is sent, and what is made of the answer."""

from __future__ import annotations

import datetime
import uuid
from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypedDict

from penstock import _admin_models as models
from penstock._convert import assign, read
from penstock._names import check_names
from penstock._new_task import NewTask, require_new_task
from penstock._producer.masks import map_change, nested_change
from penstock._producer.operations import Operation, fill_filter, nothing, require_values
from penstock._proto import admin_service_pb2 as admin_pb
from penstock._proto import bulk_service_pb2 as bulk_pb
from penstock._proto import schedule_service_pb2 as schedule_pb
from penstock._proto import throttle_service_pb2 as throttle_pb
from penstock._rpc.calls import Method
from penstock._times import Seconds, to_datetime
from penstock.errors import InvalidArgument

_PAGE = 1_000


class Part(TypedDict, total=False):
    """A part of a queue: of one type, group or FIFO key."""

    type: str
    group: str
    key: str


class Times(TypedDict, total=False):
    """When a schedule has ticks: `cron`, read in `time_zone`, or every `interval`."""

    cron: str
    interval: Seconds
    time_zone: str | None
    start_time: datetime.datetime | None
    end_time: datetime.datetime | None


class ScheduleSettings(Times, total=False):
    """What a schedule does beside that."""

    start_within: Seconds
    """A task that was not started this long after it was made is dead."""
    catch_up: models.CatchUp
    """What becomes of ticks that came while the broker was away. Default `one`: the last of them."""
    overlap: models.Overlap
    """What becomes of a tick while the last task is not finished. Default `allow`."""
    note: str


def _fill(message: Any, values: Mapping[str, Any]) -> None:
    for name, value in values.items():
        if value is not None:
            assign(message, name, value)


# Queues.

_CREATE_QUEUE = Method("AdminService/CreateQueue", admin_pb.CreateQueueResponse, once=True)
_GET_QUEUE = Method("AdminService/GetQueue", admin_pb.GetQueueResponse)
_LIST_QUEUES = Method("AdminService/ListQueues", admin_pb.ListQueuesResponse)
_UPDATE_QUEUE = Method("AdminService/UpdateQueue", admin_pb.UpdateQueueResponse)
_PAUSE_QUEUE = Method("AdminService/PauseQueue", admin_pb.PauseQueueResponse)
_RESUME_QUEUE = Method("AdminService/ResumeQueue", admin_pb.ResumeQueueResponse)
_DRAIN_QUEUE = Method("AdminService/DrainQueue", admin_pb.DrainQueueResponse)
_PURGE_QUEUE = Method("AdminService/PurgeQueue", admin_pb.PurgeQueueResponse)
_DELETE_QUEUE = Method("AdminService/DeleteQueue", admin_pb.DeleteQueueResponse, once=True)
_LIST_KEYS = Method("AdminService/ListKeys", admin_pb.ListKeysResponse)
_RELEASE_KEY = Method("AdminService/ReleaseKey", admin_pb.ReleaseKeyResponse)


def _read_queue(message: admin_pb.Queue) -> models.Queue:
    queue = read(models.Queue, message)
    if not queue.settings["max_stored_bytes"]:
        del queue.settings["max_stored_bytes"]
    return queue


def _queue(response: Any) -> models.Queue:
    queue = _read_queue(response.queue)
    if not queue.settings["dead_letter_queue"]:
        del queue.settings["dead_letter_queue"]
    return queue


def create_queue(name: str, settings: Mapping[str, Any]) -> Operation[models.Queue]:
    request = admin_pb.CreateQueueRequest()
    assign(request.queue, "name", name)
    check_names(settings, models.QueueSettings.__annotations__, "a queue")
    _fill(request.queue.settings, settings)
    return Operation(_CREATE_QUEUE, request, _queue)


def get_queue(name: str) -> Operation[models.Queue]:
    return Operation(_GET_QUEUE, admin_pb.GetQueueRequest(name=name), _queue)


def list_queues(token: str) -> Operation[tuple[list[models.Queue], str]]:
    request = admin_pb.ListQueuesRequest(page_size=_PAGE, page_token=token)
    return Operation(_LIST_QUEUES, request, lambda page: (list(map(_read_queue, page.queues)), page.next_page_token))


def _page(items: str, made: type[Any]) -> Callable[[Any], tuple[list[Any], str]]:
    return lambda response: ([read(made, item) for item in getattr(response, items)], response.next_page_token)


def update_queue(name: str, settings: Mapping[str, Any], *, allow_missing: bool = False) -> Operation[models.Queue]:
    request = admin_pb.UpdateQueueRequest(allow_missing=allow_missing)
    assign(request.queue, "name", name)
    check_names(settings, models.QueueSettings.__annotations__, "a queue")
    for setting, given in settings.items():
        change = nested_change if setting in ("retry_policy", "events") else map_change
        value, paths = change(f"settings.{setting}", given)
        _fill(request.queue.settings, {setting: value})
        request.update_mask.paths.extend(paths)
    return Operation(_UPDATE_QUEUE, request, _queue)


def pause_queue(name: str, part: Mapping[str, Any], duration: Seconds | None) -> Operation[None]:
    request = admin_pb.PauseQueueRequest(name=name)
    _fill_part(request, part, "duration")
    if duration is not None:
        assign(request, "duration", duration)
    return Operation(_PAUSE_QUEUE, request, nothing)


def resume_queue(name: str, part: Mapping[str, Any]) -> Operation[None]:
    request = admin_pb.ResumeQueueRequest(name=name)
    _fill_part(request, part)
    return Operation(_RESUME_QUEUE, request, nothing)


def _fill_part(request: Any, part: Mapping[str, Any], *options: str) -> None:
    check_names(part, {*Part.__annotations__, *options}, "the call")
    if len(part) > 1:
        raise InvalidArgument("pass only one of type, group and key", field="part")
    _fill(request, part)


def drain_queue(name: str) -> Operation[None]:
    return Operation(_DRAIN_QUEUE, admin_pb.DrainQueueRequest(name=name), nothing)


def purge_queue(name: str) -> Operation[int]:
    return Operation(_PURGE_QUEUE, admin_pb.PurgeQueueRequest(name=name), lambda response: int(response.purged))


def delete_queue(name: str, force: bool) -> Operation[None]:
    return Operation(_DELETE_QUEUE, admin_pb.DeleteQueueRequest(name=name, force=force), nothing)


def list_keys(queue: str, token: str) -> Operation[tuple[list[models.HeldKey], str]]:
    request = admin_pb.ListKeysRequest(queue=queue, page_size=_PAGE, page_token=token)
    return Operation(_LIST_KEYS, request, _page("keys", models.HeldKey))


def release_key(queue: str, key: str) -> Operation[None]:
    return Operation(_RELEASE_KEY, admin_pb.ReleaseKeyRequest(queue=queue, key=key), nothing)


# Schedules.

_CREATE_SCHEDULE = Method("ScheduleService/CreateSchedule", schedule_pb.CreateScheduleResponse, once=True)
_UPDATE_SCHEDULE = Method("ScheduleService/UpdateSchedule", schedule_pb.UpdateScheduleResponse)
_GET_SCHEDULE = Method("ScheduleService/GetSchedule", schedule_pb.GetScheduleResponse)
_LIST_SCHEDULES = Method("ScheduleService/ListSchedules", schedule_pb.ListSchedulesResponse)
_DELETE_SCHEDULE = Method("ScheduleService/DeleteSchedule", schedule_pb.DeleteScheduleResponse, once=True)
_PAUSE_SCHEDULE = Method("ScheduleService/PauseSchedule", schedule_pb.PauseScheduleResponse)
_RESUME_SCHEDULE = Method("ScheduleService/ResumeSchedule", schedule_pb.ResumeScheduleResponse)
_RUN_SCHEDULE = Method("ScheduleService/RunScheduleNow", schedule_pb.RunScheduleNowResponse, once=True)
_PREVIEW_SCHEDULE = Method("ScheduleService/PreviewSchedule", schedule_pb.PreviewScheduleResponse)


def _schedule(response: Any) -> models.Schedule:
    return read(models.Schedule, response.schedule)


def _fill_times(message: Any, times: Mapping[str, Any]) -> None:
    if times.get("cron") and times.get("interval") is not None:
        raise InvalidArgument("times: pass either cron or interval, not both", field="times")
    _fill(message, times)


def _fill_schedule(message: Any, task: NewTask | None, settings: Mapping[str, Any]) -> None:
    check_names(settings, ScheduleSettings.__annotations__, "a schedule")
    times = {name: value for name, value in settings.items() if name in Times.__annotations__}
    _fill_times(message.times, times)
    _fill(message, {name: value for name, value in settings.items() if name not in times})
    if task is not None:
        if require_new_task(task).options.get("files"):
            problem = "are not allowed in a schedule; let its handler fetch the data, and attach or enqueue it"
            raise InvalidArgument(f"files: {problem}", field="files")
        message.task.MergeFromString(task.write())
        if message.task.HasField("start_within"):  # the broker accepts it only as a setting of the schedule
            if not settings.get("start_within"):
                message.start_within.CopyFrom(message.task.start_within)
            message.task.ClearField("start_within")


def create_schedule(name: str, task: NewTask, paused: bool, settings: Mapping[str, Any]) -> Operation[models.Schedule]:
    request = schedule_pb.CreateScheduleRequest()
    assign(request.schedule, "name", name)
    request.schedule.paused = paused
    _fill_schedule(request.schedule, task, settings)
    return Operation(_CREATE_SCHEDULE, request, _schedule)


def update_schedule(
    name: str, task: NewTask | None, reset: Iterable[str], settings: Mapping[str, Any]
) -> Operation[models.Schedule]:
    request = schedule_pb.UpdateScheduleRequest(name=name)
    _fill_schedule(request, task, settings)
    if isinstance(reset, str):
        raise InvalidArgument(f"reset: expected a list; write reset=[{reset!r}]", field="reset")
    paths = [
        *reset,
        *(f"times.{key}" for key in ("time_zone", "start_time", "end_time") if settings.get(key, 0) is None),
    ]
    # The broker replaces what the mask does not name.
    replaced = {"times", "task"}.intersection(paths)
    request.update_mask.paths.extend(path for path in ("times", "task", *paths) if path.split(".")[0] not in replaced)
    return Operation(_UPDATE_SCHEDULE, request, _schedule)


def get_schedule(name: str) -> Operation[models.Schedule]:
    return Operation(_GET_SCHEDULE, schedule_pb.GetScheduleRequest(name=name), _schedule)


def list_schedules(token: str) -> Operation[tuple[list[models.Schedule], str]]:
    request = schedule_pb.ListSchedulesRequest(page_size=_PAGE, page_token=token)
    return Operation(_LIST_SCHEDULES, request, _page("schedules", models.Schedule))


def delete_schedule(name: str) -> Operation[None]:
    return Operation(_DELETE_SCHEDULE, schedule_pb.DeleteScheduleRequest(name=name), nothing)


def pause_schedule(name: str) -> Operation[models.Schedule]:
    return Operation(_PAUSE_SCHEDULE, schedule_pb.PauseScheduleRequest(name=name), _schedule)


def resume_schedule(name: str) -> Operation[models.Schedule]:
    return Operation(_RESUME_SCHEDULE, schedule_pb.ResumeScheduleRequest(name=name), _schedule)


def run_schedule(name: str) -> Operation[str]:
    request = schedule_pb.RunScheduleNowRequest(name=name)
    return Operation(_RUN_SCHEDULE, request, lambda response: str(response.task_id))


def preview_schedule(count: int, times: Mapping[str, Any]) -> Operation[list[datetime.datetime]]:
    request = schedule_pb.PreviewScheduleRequest(count=count)
    check_names(times, {*Times.__annotations__, "count"}, "a preview")
    _fill_times(request.times, times)
    return Operation(_PREVIEW_SCHEDULE, request, lambda response: [to_datetime(tick) for tick in response.tick_times])


# Throttles.

_CREATE_THROTTLE = Method("ThrottleService/CreateThrottle", throttle_pb.CreateThrottleResponse, once=True)
_UPDATE_THROTTLE = Method("ThrottleService/UpdateThrottle", throttle_pb.UpdateThrottleResponse)
_GET_THROTTLE = Method("ThrottleService/GetThrottle", throttle_pb.GetThrottleResponse)
_LIST_THROTTLES = Method("ThrottleService/ListThrottles", throttle_pb.ListThrottlesResponse)
_DELETE_THROTTLE = Method("ThrottleService/DeleteThrottle", throttle_pb.DeleteThrottleResponse, once=True)
# What says that there is no limit any more, or that all are counted.
_WITHOUT = {
    "queues": "all_queues",
    "types": "all_types",
    "groups": "all_groups",
    "keys": "all_keys",
    "max_running": "no_max_running",
    "rate": "no_rate",
    "circuit_breaker": "no_circuit_breaker",
}


def _throttle(response: Any) -> models.Throttle:
    return read(models.Throttle, response.throttle)


def create_throttle(name: str, settings: Mapping[str, Any]) -> Operation[models.Throttle]:
    request = throttle_pb.CreateThrottleRequest()
    assign(request.throttle, "name", name)
    check_names(settings, models.ThrottleSettings.__annotations__, "a throttle")
    _fill(request.throttle, settings)
    return Operation(_CREATE_THROTTLE, request, _throttle)


def update_throttle(name: str, settings: Mapping[str, Any]) -> Operation[models.Throttle]:
    request = throttle_pb.UpdateThrottleRequest(name=name)
    check_names(settings, {*models.ThrottleSettings.__annotations__, *_WITHOUT.values()}, "a throttle")
    _fill(request, settings)
    for setting, value in settings.items():
        if value is None and setting in _WITHOUT:
            setattr(request, _WITHOUT[setting], True)
    if settings.get("unit", "") is None:
        request.unit = ""
    resets = [key for key, value in (settings.get("circuit_breaker") or {}).items() if value in (None, [], ())]
    request.update_mask.paths.extend(["circuit_breaker", *(f"circuit_breaker.{key}" for key in resets)])
    return Operation(_UPDATE_THROTTLE, request, _throttle)


def get_throttle(name: str) -> Operation[models.Throttle]:
    return Operation(_GET_THROTTLE, throttle_pb.GetThrottleRequest(name=name), _throttle)


def list_throttles(token: str) -> Operation[tuple[list[models.Throttle], str]]:
    request = throttle_pb.ListThrottlesRequest(page_size=_PAGE, page_token=token)
    return Operation(_LIST_THROTTLES, request, _page("throttles", models.Throttle))


def delete_throttle(name: str) -> Operation[None]:
    return Operation(_DELETE_THROTTLE, throttle_pb.DeleteThrottleRequest(name=name), nothing)


# Bulk jobs.

_START_JOB = Method("BulkService/StartBulkJob", bulk_pb.StartBulkJobResponse)
_START_SELECTED_JOB = Method("BulkService/StartSelectedBulkJob", bulk_pb.StartSelectedBulkJobResponse)
_GET_JOB = Method("BulkService/GetBulkJob", bulk_pb.GetBulkJobResponse)
_LIST_JOBS = Method("BulkService/ListBulkJobs", bulk_pb.ListBulkJobsResponse)
_STOP_JOB = Method("BulkService/StopBulkJob", bulk_pb.StopBulkJobResponse)


def _job(response: Any) -> models.BulkJob:
    return read(models.BulkJob, response.job)


def start_job(
    action: str, queue: str, options: Mapping[str, Any], filter: Mapping[str, Any]
) -> Operation[models.BulkJob]:
    request = bulk_pb.StartBulkJobRequest(request_id=uuid.uuid4().hex)
    assign(request.spec, "action", action)
    _fill(request.spec, options)
    fill_filter(request.spec.filter, queue, filter, options)
    require_values(filter, filter)
    if "states" in filter and not request.spec.filter.states:
        raise InvalidArgument("states: is empty; name a state, or omit it to match all states", field="states")
    if request.spec.filter.unique_key:
        selected = bulk_pb.StartSelectedBulkJobRequest(spec=request.spec, request_id=request.request_id)
        return Operation(_START_SELECTED_JOB, selected, _job)
    return Operation(_START_JOB, request, _job)


def get_job(job: str) -> Operation[models.BulkJob]:
    return Operation(_GET_JOB, bulk_pb.GetBulkJobRequest(job_id=job), _job)


def list_jobs() -> Operation[list[models.BulkJob]]:
    return Operation(
        _LIST_JOBS, bulk_pb.ListBulkJobsRequest(), lambda response: [read(models.BulkJob, job) for job in response.jobs]
    )


def stop_job(job: str) -> Operation[models.BulkJob]:
    return Operation(_STOP_JOB, bulk_pb.StopBulkJobRequest(job_id=job), _job)
