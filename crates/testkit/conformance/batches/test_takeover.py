"""An edge is lost in the middle of a batch. `TIDEGATE_WHOLE` takes 50,000 lines and 200 MB."""

import os
import re
import signal
from pathlib import Path

import pytest
from batch import create, ended, line, texts

import edge as harness
from conftest import LINE_COST, ledger, openai_at
from edge import until

CONCURRENCY = 64


def memory(edge, field):
    """MiB."""
    return int(re.search(rf"{field}:\s+(\d+)", Path(f"/proc/{edge.process.child.pid}/status").read_text())[1]) / 1024


def held_halfway(edge, vendor, count, text=""):
    """A batch with half of its lines done, and as many as can run at once waiting at the vendor."""
    vendor.holds_after = done = count // 2
    vendor.responds.clear()
    batch = create(edge, (line(number, text=text) for number in range(count)))
    until(lambda: len(vendor.billed) == done + CONCURRENCY)
    until(lambda: openai_at(edge).batches.retrieve(batch.id).request_counts.completed == done)
    return batch, done


@pytest.mark.timeout(3_600 if os.environ.get("TIDEGATE_WHOLE") else 180)
def test_each_line_has_one_result_and_one_charge_after_an_edge_is_killed(start, vendor, tmp_path):
    count = 50_000 if os.environ.get("TIDEGATE_WHOLE") else 1_000
    disk = {"ledger": {"directory": str(tmp_path / "first")}}
    first, second = start(**disk), start()
    idle = [memory(edge, "VmRSS") for edge in (first, second)]
    created, done = held_halfway(first, vendor, count, "tide " * 770)
    ledger(first, done)
    peaks = [memory(first, "VmHWM")]
    first.process.child.kill()
    vendor.responds.set()

    batch, output, errors = ended(second, created)
    assert (batch.status, errors) == ("completed", [])
    assert [int(text.split()[0]) for text in texts(output)] == list(range(count))
    assert len(vendor.billed) == count + CONCURRENCY
    peaks.append(memory(second, "VmHWM"))
    extra = [round(peak - before) for peak, before in zip(peaks, idle, strict=True)]
    assert max(extra) < 100

    charged = ledger(start(**disk), done) + ledger(second, count - done)
    assert charged == pytest.approx(batch.usage.cost) == pytest.approx(len(set(vendor.billed)) * LINE_COST)
    size = openai_at(second).files.retrieve(batch.input_file_id).bytes
    print(f"{count} lines, {size / 1e6:.0f} MB, killed after {done}: {len(vendor.billed)} sent, ${charged:.6f}, extra MiB {extra}")


def test_an_edge_that_only_seemed_lost_charges_nothing_more(start, vendor):
    first, second = start(), start()
    created, done = held_halfway(first, vendor, 200)
    first.process.child.send_signal(signal.SIGSTOP)
    vendor.responds.set()
    batch, output, _ = ended(second, created)
    first.process.child.send_signal(signal.SIGCONT)
    first.process.wait_for(lambda log: re.search("another edge has taken it over", log))

    assert ended(first, created)[:2] == (batch, output)
    assert ledger(first, done) + ledger(second, 200 - done) == pytest.approx(200 * LINE_COST)
    # The operator has paid for the lines whose results the first edge could not store.
    totals = [harness.exchange(f"{edge.ops}/usage?period=all&scope=edge").json()["total"] for edge in (first, second)]
    assert sum(float(total["charged_usd"]) for total in totals) == pytest.approx(len(vendor.billed) * LINE_COST)
