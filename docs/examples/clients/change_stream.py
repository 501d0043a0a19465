"""Consumers of the stream of changes, for redis-py with decode_responses=True. See docs/changes.md."""
import redis


def missed(last_id, events):
    first = int(last_id.split("-")[1]) + 1
    return any(int(event_id.split("-")[1]) != number or event.get("event") == "reset"
               for number, (event_id, event) in enumerate(events, first))


def require_recording(r, event_class):
    """Returns the patterns of the selected keys, or raises an error if the events are not recorded."""
    options = r.config_get("change-stream*")
    if options["change-stream"] != "changes" or not {"A", event_class} & set(options["change-stream-events"]):
        raise RuntimeError(f"the stream 'changes' does not record the class {event_class}: {options}")
    return options["change-stream-keys"].split() or ["*"]


def handle_expiries(r, worker, handle, reconcile):
    require_recording(r, "x")
    try:
        # Take over what a failed worker has left. The transaction shows where the group stood before this read.
        _, claimed, trimmed = r.xautoclaim("changes", "expiries", worker, min_idle_time=60_000, count=100)
        stream, groups, streams = (r.pipeline().xinfo_stream("changes").xinfo_groups("changes")
                                   .xreadgroup("expiries", worker, {"changes": ">"}, count=100).execute())
    except redis.ResponseError as error:
        if "NOGROUP" not in str(error):
            raise
        create_group(r)  # at the first start, and after a flush
        return
    last_id = next(group["last-delivered-id"] for group in groups if group["name"] == "expiries")
    events = streams[0][1] if streams else []
    newest_deleted = not events and last_id != stream["last-generated-id"]
    if claimed or trimmed or newest_deleted or missed(last_id, events):  # the failed worker may have seen a gap
        reconcile()
    for _, event in claimed + events:
        if event.get("event") == "expired":
            handle(event["key"])
    if claimed or events:
        r.xack("changes", "expiries", *(event_id for event_id, _ in claimed + events))
    elif newest_deleted:
        r.xgroup_setid("changes", "expiries", stream["last-generated-id"])
    else:
        r.xread({"changes": last_id}, count=1, block=1000)  # waits for the next event


def create_group(r):
    try:
        r.xgroup_create("changes", "expiries", id="0")
    except redis.ResponseError as error:
        if "BUSYGROUP" not in str(error):  # another worker may be faster
            raise


class Copy:
    def __init__(self):
        self.values, self.last_id = {}, None

    def update(self, r):
        newest_id = r.xinfo_stream("changes")["last-generated-id"]
        patterns = require_recording(r, "A")
        if self.last_id is None:
            self.values = {}
            for pattern in patterns:
                self.read(r, list(r.scan_iter(pattern, count=1000, _type="string")))
            self.last_id = newest_id
        streams = r.xread({"changes": self.last_id}, count=1000, block=1000)
        events = streams[0][1] if streams else []
        newest_deleted = not events and self.last_id != newest_id
        if newest_deleted or missed(self.last_id, events):
            self.last_id = None
        elif events:
            self.read(r, list({event["key"] for _, event in events if event["db"] == "0"}))
            self.last_id = events[-1][0]

    def read(self, r, keys):
        for start in range(0, len(keys), 100):
            batch, pipeline = keys[start:start + 100], r.pipeline(transaction=False)
            for key in batch:
                pipeline.mget(key)  # one value in each reply; unlike GET, it gives None for another type
            for key, [value] in zip(batch, pipeline.execute()):
                if value is None:
                    self.values.pop(key, None)
                else:
                    self.values[key] = value
