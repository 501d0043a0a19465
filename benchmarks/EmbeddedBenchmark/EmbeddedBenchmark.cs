using System.Diagnostics;
using System.Globalization;
using Benchmarks.Measuring;

namespace Benchmarks.EmbeddedBenchmark;

/// <summary>The options of EmbeddedBenchmark.</summary>
internal sealed record EmbeddedPlan
{
    public int Values { get; init; } = 100_000;

    public int Length { get; init; } = 1000;

    /// <summary>Proposals per second, over all processes.</summary>
    public int Rate { get; init; } = 10_000;

    public int Rounds { get; init; } = 5;

    /// <summary>Milliseconds; after the leader's connections close, followers campaign within 3 % of it.</summary>
    public int ElectionTimeout { get; init; } = 300;

    /// <summary>Whether values are overwritten in place. If false, each entry allocates a new value.</summary>
    public bool IsInPlace { get; init; } = true;

    public static EmbeddedPlan Parse(IReadOnlyList<string> arguments) => PlanArguments.Read(
        "embedded", new EmbeddedPlan(), arguments, static (plan, option, value) => option switch
        {
            "--values" => plan with { Values = int.Parse(value(), CultureInfo.InvariantCulture) },
            "--length" => plan with { Length = int.Parse(value(), CultureInfo.InvariantCulture) },
            "--rate" => plan with { Rate = int.Parse(value(), CultureInfo.InvariantCulture) },
            "--rounds" => plan with { Rounds = int.Parse(value(), CultureInfo.InvariantCulture) },
            "--election-timeout" => plan with { ElectionTimeout = int.Parse(value(), CultureInfo.InvariantCulture) },
            "--in-place" => plan with { IsInPlace = bool.Parse(value()) },
            _ => null,
        }).Plan;
}

/// <summary>
/// Measures the pauses of three processes that embed a RaftNode with large state under steady load, during snapshots
/// and after the leader is killed.
/// </summary>
internal sealed class EmbeddedBenchmark(EmbeddedPlan plan, string directory)
{
    private const int FirstPort = 27500;
    private static readonly TimeSpan Steady = TimeSpan.FromSeconds(12); // several snapshots
    private static readonly TimeSpan After = TimeSpan.FromSeconds(5);

    /// <summary>Returns the exit code: 0 if all measurements completed, whatever their results.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        EmbeddedPlan plan = EmbeddedPlan.Parse(arguments);
        return Scratch.Use("embedded-benchmark", directory => new EmbeddedBenchmark(plan, directory).Measure());
    }

    private int Measure()
    {
        string[] addresses = [.. Enumerable.Range(FirstPort, 3).Select(port => $"127.0.0.1:{port}")];
        Child[] children = [.. addresses.Select((address, number) => Start(address, addresses, number))];
        try
        {
            foreach (Child child in children)
                child.Expect("ready");

            children[0].Ask("fill");
            using DiskProbe disk = new(directory);
            List<Pause> saving = [], dying = [];
            for (int round = 0; round < plan.Rounds; round++)
            {
                int leader = Array.FindIndex(children, child => child.Ask("leads") == "True");
                Child[] others = [.. children.Where((_, number) => number != leader)];
                foreach (Child other in others)
                    other.Ask($"load {plan.Rate / others.Length}");

                Thread.Sleep(1000);
                _ = Longest(others, disk);
                Thread.Sleep(Steady);
                saving.Add(Longest(others, disk));
                children[leader].Kill();
                Thread.Sleep(After);
                dying.Add(Longest(others, disk));
                foreach (Child other in others)
                    other.Ask("load 0");

                children[leader] = Start(addresses[leader], addresses, leader);
                children[leader].Expect("ready");
            }

            Say("while snapshots are saved", saving);
            Say("when the leader is killed", dying);
            return 0;
        }
        finally
        {
            foreach (Child child in children)
                child.Kill();
        }
    }

    private Child Start(string address, string[] addresses, int number) => new(
        [address, string.Join(',', addresses), Path.Combine(directory, $"{number}"), $"{plan.Values}", $"{plan.Length}",
            $"{plan.ElectionTimeout}", $"{plan.IsInPlace}"]);

    /// <summary>The longest gap between replies in any of the processes since the last call.</summary>
    private static Pause Longest(Child[] children, DiskProbe disk)
    {
        double longest = 0;
        foreach (Child child in children)
        {
            string[] said = child.Ask("gap").Split(' ');
            longest = Math.Max(longest, double.Parse(said[0], CultureInfo.InvariantCulture));
            if (said[2] != "0")
                Console.WriteLine($"{said[2]} of {said[1]} proposals failed");
        }

        return new Pause(longest, disk.TakeLongest());
    }

    private static void Say(string what, List<Pause> pauses) => Console.WriteLine(string.Create(
        CultureInfo.InvariantCulture,
        $"longest pause {what}: median {pauses.Select(pause => pause.Programs).Order().ElementAt(pauses.Count / 2):0} ms; "
            + $"in turn (with that of the bare disk) {string.Join(' ', pauses)}"));

    /// <summary>In milliseconds.</summary>
    private readonly record struct Pause(double Programs, double Disk)
    {
        public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Programs:0} ({Disk:0})");
    }

    /// <summary>A child process that runs a node.</summary>
    private sealed class Child
    {
        private readonly Process _process;

        public Child(string[] arguments)
        {
            string own = Environment.ProcessPath!;
            bool isHosted = Path.GetFileNameWithoutExtension(own) == "dotnet";
            string[] program = isHosted ? [Environment.GetCommandLineArgs()[0]] : [];
            _process = Process.Start(new ProcessStartInfo(own, [.. program, "embedded-node", .. arguments])
            {
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
            })!;
        }

        public void Expect(string line)
        {
            if (_process.StandardOutput.ReadLine() is var said && said != line)
                throw new IOException($"A program said '{said}' instead of '{line}'.");
        }

        public string Ask(string order)
        {
            _process.StandardInput.WriteLine(order);
            return _process.StandardOutput.ReadLine() ?? throw new IOException($"A program ended before it answered '{order}'.");
        }

        public void Kill()
        {
            _process.Kill();
            _process.WaitForExit();
        }
    }
}
