"""The quality of recommended sizes and of forecasts on public traces."""

from tests.bench.planning import traces


def main():
    if not (traces.JOBS.exists() and traces.TOTALS.exists()):
        print(f"skipped: {traces.DIRECTORY} has no traces; set QUORATE_TRACES")
        return
    jobs = traces.read(traces.JOBS)
    print("| Resource | Days fitted | Rule | Slack | Mean slack of a job | Overruns |")
    for resource in ("cpus", "mem"):
        for days in (7, 5, 3):
            scores = traces.compare_sizes(jobs, resource, days)
            for rule, (slack, mean, overruns) in zip(("Quorate", "VPA"), scores, strict=True):
                print(
                    f"| {resource} | {days} | {rule} | {slack:.1%} | {mean:.1%} | {overruns:.3%} |"
                )
    print("\n| Series | Quorate's error | Same day last week |")
    for trace in traces.read(traces.TOTALS):
        ours, naive = traces.compare_forecasts(trace)
        print(f"| {trace.name} {trace.resource} | {ours:.1%} | {naive:.1%} |")


if __name__ == "__main__":
    main()
