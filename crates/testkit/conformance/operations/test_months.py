"""The end of a month in a time zone: statements, budgets, FOCUS files and credits agree, and a name moves on its date."""

import csv
import math
import time
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import pytest
from movable_clock import MovableClock

from conftest import Console, until

PRICE = Decimal("0.003")


class Company:
    def __init__(self, server, world):
        self.server = server
        self.world = world
        self.clock = MovableClock(server.folder)
        server.environment |= self.clock.environment
        self.settings = server.resources("small", "large") | {
            "organisations": {"acme": {}},
            "role_bindings": {
                "finance": {"role": "finance", "groups": ["finance"]},
                "customer": {"role": "finance", "groups": ["customer"], "organisation": "acme"},
            },
            "console": {"oidc": {"issuer": f"{world.url}/login", "client_id": "tidegate"}},
        }

    def now(self):
        return datetime.fromtimestamp(time.time() + self.clock.offset + self.clock.passed, UTC)

    def restart_at(self, moment, **settings):
        self.server.stop()
        self.clock.advance(math.ceil((moment - self.now()).total_seconds()))
        self.world.ahead = self.clock.offset + self.clock.passed
        self.settings |= settings
        self.server.start("--config", self.server.write("server.yaml", self.settings))

    def ask(self, key, times, model="acme/small"):
        return [self.server.chat(key, model).status_code for _ in range(times)]

    def statement(self, console, month, requests, **query):
        def read():
            data = console.client.get("/statement", params={"month": f"{month:%Y-%m}", "format": "json", **query}).json()["data"]
            return data if data["total"]["requests"] == requests else None

        return until(read)


def first_of_next(month):
    return (month.replace(day=1) + timedelta(days=32)).replace(day=1, hour=0, minute=0, second=0, microsecond=0)


def rows(console, path, **query):
    return list(csv.DictReader(console.client.get(path, params=query).raise_for_status().text.splitlines()))


@pytest.mark.parametrize("zone", ["Asia/Kolkata", "America/Los_Angeles"])
def test_a_statement_has_the_month_of_the_budgets_and_earlier_ones_stay_in_utc(server, world, zone):
    company = Company(server, world)
    first = first_of_next(company.now())
    second = first_of_next(first)
    third = first_of_next(second)
    midnight = third.replace(tzinfo=ZoneInfo(zone))
    minutes = timedelta(minutes=10)

    company.restart_at(second - minutes)
    key = server.new_key("--organisation", "acme")
    server.run("credits", "add", "acme", "10", "--id", "first")
    assert company.ask(key, 1) == [200]
    # East of UTC, that request is in the budget's new month. It stays on the statement of the month that UTC has closed.
    counted = 3 if midnight.utcoffset() > timedelta() else 2
    budget = {"acme": {"limits": [{"spend_per_month": str(counted * PRICE)}]}}
    company.restart_at(midnight - minutes, defaults={"time_zone": zone}, organisations=budget)
    assert company.ask(key, 3) == [200, 200, 402]
    company.restart_at(midnight + minutes)
    assert company.ask(key, 1) == [200], "the budget has a new month"

    console = Console().sign_in("fay", "customer")
    for month, requests, zones in [(third, 1, [zone]), (second, 2, [zone]), (first, 1, ["UTC"])]:
        statement = company.statement(console, month, requests)
        assert statement["time_zones"] == zones
        assert Decimal(statement["credits"][0]["usage_usd"]) == requests * PRICE
        focus = rows(console, "/statement/focus", month=f"{month:%Y-%m}")
        assert sum(Decimal(row["BilledCost"]) for row in focus) == requests * PRICE
        assert all(
            row["BillingPeriodStart"] <= row["ChargePeriodStart"] < row["ChargePeriodEnd"] <= row["BillingPeriodEnd"] for row in focus
        )
    assert Decimal(company.statement(console, third, 1)["total"]["charged_month_before_usd"]) == 2 * PRICE
    assert (
        company.statement(console, third, 1)["credits"][0]["opening_usd"]
        == company.statement(console, second, 2)["credits"][0]["closing_usd"]
    )
    assert {row["time_zone"] for row in rows(console, "/statement", month=f"{first:%Y-%m}", format="csv")} == {"UTC"}
    assert f"{first:%B %Y} (UTC)" in console.text(f"/statement?month={first:%Y-%m}")


def test_finance_enters_the_rate_of_a_month_and_a_customers_finance_does_not(server, world):
    company = Company(server, world)
    month = first_of_next(company.now())
    company.restart_at(month + timedelta(days=1))
    assert company.ask(server.new_key(), 2) == [200, 200]
    finance = Console().sign_in("fay", "finance")
    customer = Console().sign_in("cal", "customer")
    query = {"month": f"{month:%Y-%m}", "currency": "EUR"}
    assert finance.client.get("/statement", params=query | {"format": "csv"}).status_code == 400

    assert customer.submit("/statement/rate", **query, per_dollar="9").status_code == 403
    assert finance.submit("/statement/rate", **query, per_dollar="0,92").status_code == 400
    assert finance.submit("/statement/rate", **query, per_dollar="0.92").status_code == 303
    assert finance.submit("/statement/rate", month=query["month"], currency="gbp", per_dollar="0.8").status_code == 303
    total = company.statement(customer, month, 2, currency="EUR")["total"]
    assert Decimal(total["charged_usd"]) == 2 * PRICE
    assert Decimal(total["charged_converted"]) == 2 * PRICE * Decimal("0.92")
    [line] = rows(customer, "/statement", **query, format="csv")
    assert (line["charged_eur"], line["eur_per_usd"]) == ("0.00552", "0.92")


def test_a_name_moves_on_its_date_while_the_server_runs(server, world):
    company = Company(server, world)
    day = company.now() + timedelta(days=1, minutes=30)
    name = {"model": "acme/small", "next": {"model": "acme/large", "from": day.isoformat()}}
    company.restart_at(day - timedelta(minutes=1), names={"company/fast": name})
    key = server.new_key()
    assert server.chat(key, "company/fast").json()["model"] == "acme/small"
    company.clock.advance(60)
    until(lambda: server.chat(key, "company/fast").json()["model"] == "acme/large")


@pytest.mark.timeout(300)
def test_an_outage_across_the_end_of_a_month_is_in_both_reports_and_counted_once(server, world):
    company = Company(server, world)
    midnight = first_of_next(company.now())
    eve = midnight - timedelta(days=1)
    company.restart_at(midnight - timedelta(seconds=40))
    key = server.new_key()
    console = server.console()

    def report(**query):
        rows = console.client.get("/health", params={"format": "json", "provider": "small", **query}).json()["data"]["rows"]
        return rows[0] if rows else {"down_seconds": 0, "incidents": []}

    assert company.ask(key, 1) == [200]
    world.faults["small"] = 500
    until(lambda: company.ask(key, 1) != [200] and company.now() > midnight + timedelta(seconds=10))
    del world.faults["small"]
    until(lambda: company.ask(key, 1) == [200])

    # A minute is reported once it is over.
    new = until(lambda: (row := report(month=f"{midnight:%Y-%m}"))["down_seconds"] and row["up_seconds"] and row)
    old = report(month=f"{eve:%Y-%m}")
    both = report(**{"from": f"{eve:%Y-%m-%d}", "to": f"{midnight:%Y-%m-%d}"})
    assert 0 < old["down_seconds"] <= 40
    assert old["down_seconds"] + new["down_seconds"] == both["down_seconds"]
    for month in (old, new, both):
        assert [incident["down_seconds"] for incident in month["incidents"]] == [both["down_seconds"]]
    assert "is listed whole" in console.text(f"/health?month={eve:%Y-%m}")
    assert "is listed whole" in server.run("health", "--month", f"{midnight:%Y-%m}")
    assert "is listed whole" not in console.text(f"/health?from={eve:%Y-%m-%d}&to={midnight:%Y-%m-%d}")
    file = console.client.get("/health", params={"format": "csv", "month": f"{eve:%Y-%m}"})
    assert f"uptime-{eve:%Y-%m}-01-to-{eve:%Y-%m-%d}" in file.headers["content-disposition"]
