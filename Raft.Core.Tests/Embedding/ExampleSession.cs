using NUnit.Framework;

namespace Raft.Core.Tests.Embedding;

/// <summary>What a newcomer does with an example that listens, at its first start and at the next.</summary>
/// <param name="Arguments">Give the example its addresses.</param>
/// <param name="Hint">A part of the line in which it says what to do.</param>
/// <param name="First">Stores something.</param>
/// <param name="Again">Finds it after the restart.</param>
/// <param name="Ports">How many of the addresses it listens on.</param>
internal sealed record ExampleSession(
    string[] Arguments, string Hint, Action<ExampleProcess> First, Action<ExampleProcess> Again, int Ports = 1)
{
    private static readonly Dictionary<string, Func<string[], ExampleSession>> All = new()
    {
        ["KeyValueStore"] = at => new(
            at, "Type set", run => run.AskUntil("set color blue", "OK"), run => run.Ask("get color", "VALUE blue"), 3),
        ["NetworkCounter"] = Counter,
        ["SqliteCounter"] = Counter,
        ["LockService"] = at => new(
            at[..1], "Type 'lock", run => run.Ask("lock door 30", "held with the fence"),
            run => Assert.That(run.Ask("lock door 30", "held with the fence "), Is.Not.EqualTo("1"))),
        ["VersionedJobs"] = at => new(
            at[..1], "Type a job", run => run.Ask("wash", "1 listed"), run => run.Ask("", "version 2: wash")),
        ["ExplicitSchema"] = at => new(
            at[..1], "Run it again", run => RunToEnd(run, "5 bolts"), run => RunToEnd(run, "10 bolts")),
        ["LeaderElection"] = at => new(Hosted(at[0]), "Only the leader works", Work, Work),
        ["JobScheduler"] = at => new(Hosted(at[0]), "Type 'backup", run => RunJob(run, "old"), run =>
        {
            RunJob(run, "new");
            Assert.That(run.Output, Does.Not.Contain("old "));
        }),
        ["ConfigurationService"] = at => Web(
            [.. Hosted(at[1]), $"--urls=http://{at[0]}"], at[0], put: "settings/color", get: "view?local=true", 2),
        ["Bank"] = at => Web(
            [.. Hosted(at[1]), $"--urls=http://{at[0]}"], at[0], put: "accounts/color", get: "accounts", 2),
        ["Tickets"] = at => Web(
            [.. Hosted(at[1]), $"--urls=http://{at[0]}", "--Secret=x"], at[0],
            put: "tickets/color?customer=ann&title=Help", get: "tickets?customer=ann", 2),
        ["SharedPortService"] = at => Web(
            [.. Hosted(at[0]), $"--urls=http://{at[0]}", "--Secret=x"], at[0], put: "orders/color", get: "orders", 1),
    };

    public static IEnumerable<string> Names => All.Keys;

    public static ExampleSession Of(string name, string[] addresses) => All[name](addresses);

    private static string[] Hosted(string address) =>
    [
        $"--Raft:Address={address}", $"--Raft:Members:0={address}", "--Raft:Directory=node",
        "--Logging:LogLevel:Default=None",
    ];

    private static ExampleSession Counter(string[] at) =>
        new(at[..1], "Type a number", run => run.Ask("5", "5"), run => run.Ask("2", "7"));

    private static void RunToEnd(ExampleProcess run, string result)
    {
        run.Expect(result);
        Assert.That(run.WaitForExit(), Is.Zero);
    }

    private static void Work(ExampleProcess run)
    {
        run.Expect("working in term");
        run.Expect("working in term");
    }

    /// <summary>The last command follows the entry that finishes the job, so that a restart does not run it.</summary>
    private static void RunJob(ExampleProcess run, string job)
    {
        run.Ask("none", "none is not scheduled");
        run.Ask($"{job} 1", $"{job} is due");
        Assert.That(() => run.Output, Does.Contain($"{job} runs").After(60_000, 10));
        run.Ask($"after-{job}. 0", $"after-{job}. runs");
    }

    private static ExampleSession Web(string[] arguments, string address, string put, string get, int ports)
    {
        return new(arguments, $"open http://{address}/", run => Send(run, HttpMethod.Put, put),
            run => Assert.That(Send(run, HttpMethod.Get, get), Does.Contain("color")), ports);

        string Send(ExampleProcess run, HttpMethod method, string path)
        {
            run.Expect("Type 'curl");
            using HttpClient client = new(new SocketsHttpHandler { UseProxy = false });
            using HttpRequestMessage request = new(method, $"http://{address}/{path}");
            using HttpResponseMessage response = client.Send(request).EnsureSuccessStatusCode();
            return new StreamReader(response.Content.ReadAsStream()).ReadToEnd();
        }
    }
}
