"""Makes a payslip of each timesheet (redis-py with XAUTOCLAIM and Lua, 200 ms).

No mistake: any worker claims what stays pending, and a script appends the payslip only if its XACK is the first.
"""

import time

from plumbing import connect, create_group, deliveries, finish, produce, run_workers, start

redis = connect()


def pay(consumer: str) -> None:
    for entry_id, timesheet in deliveries(redis, "timesheets", "payroll", consumer, count=2):
        time.sleep(0.2)
        payslip = {"timesheet": timesheet["timesheet"], "euros": str(int(timesheet["hours"]) * 24)}
        finish(redis, "timesheets", "payroll", entry_id, "payslips", payslip)


create_group(redis, "timesheets", "payroll")
start(produce, redis, "timesheets", 10, lambda number: {"timesheet": str(number), "hours": str(20 + number % 21)})
run_workers(6, pay)
