using System.Collections.Concurrent;
using System.Globalization;
using System.IO.Compression;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// The source of a test's expected replies: a running redis-server, or what Redis 8.8 answered when the fixture was
/// recorded. A recording maps the hash of each question to its answer, so no question may depend on an earlier one.
/// </summary>
internal sealed class ReferenceRedis
{
    private const string RewriteVariable = "REWRITE_RECORDINGS";

    private static readonly bool IsRewriting = Environment.GetEnvironmentVariable(RewriteVariable) == "1";
    private static readonly ConcurrentDictionary<string, ConcurrentDictionary<string, string[]>> Recordings = [];

    private readonly ConcurrentDictionary<string, string[]>? _recording;
    private readonly bool _isLive;

    private ReferenceRedis(OracleRelease release, ConcurrentDictionary<string, string[]>? recording, bool isLive)
    {
        (Release, _recording, _isLive) = (release, recording, isLive);
        // Skip now if there is no server: FsCheck would report a skip inside a property as a counterexample.
        if (isLive)
            OracleServer.PortOf(release);
    }

    public OracleRelease Release { get; }

    /// <summary>A running server. The test is skipped if it is not installed.</summary>
    public static ReferenceRedis Live(OracleRelease release) => new(release, recording: null, isLive: true);

    /// <summary>
    /// Runs a test against Redis 8.8 if that is installed, and always against the recording. An outdated recording
    /// cannot pass both.
    /// </summary>
    public static void Check(Action<ReferenceRedis> test)
    {
        string fixture = TestContext.CurrentContext.Test.ClassName!.Split('.')[^1];
        string path = SourceTree.PathOf("Redis.Server.Tests", "Recordings", $"{fixture}.json.gz");
        ConcurrentDictionary<string, string[]> recording = Recordings.GetOrAdd(path, Load);
        if (IsRewriting || File.Exists(Environment.GetEnvironmentVariable(OracleServer.NewestVariable)))
            test(new ReferenceRedis(OracleRelease.Redis88, IsRewriting ? recording : null, isLive: true));
        test(new ReferenceRedis(OracleRelease.Redis88, recording, isLive: false));
    }

    /// <summary>As <see cref="Check"/>, for generated tests. Only their short default runs are recorded.</summary>
    public static void CheckGenerated(int runs, bool isLong, Action<ReferenceRedis, int> test)
    {
        if (isLong)
            test(Live(OracleRelease.Redis88), TestScale.Of(runs));
        else
            Check(redis => test(redis, runs));
    }

    /// <summary>Asserts that our reply to the last of these requests is that of Redis 8.8.</summary>
    public static void AssertReply(Reply ours, int version, params Request[] requests) => Check(redis =>
    {
        string[] theirs = redis.Ask(Question(requests, version), port =>
        {
            // One by one, because Redis 8.8 does not answer a failed AUTH while earlier replies are unsent.
            using OracleConnection connection = new(port, version);
            return [.. requests.Select(request => TextOf(request, connection.Run([request])[0]))];
        });
        Assert.That(TextOf(requests[^1], ours), Is.EqualTo(theirs[^1]));
    });

    /// <summary>Replaces the recordings of the fixtures that ran, if that was asked for.</summary>
    public static void SaveRecordings()
    {
        foreach (string path in Recordings.Keys.Where(path => IsRewriting && !Recordings[path].IsEmpty))
        {
            using GZipStream file = new(File.Create(path), CompressionLevel.SmallestSize);
            SortedDictionary<string, string[]> sorted = new(Recordings[path], StringComparer.Ordinal);
            JsonSerializer.Serialize(file, sorted);
        }
    }

    /// <summary>The text that identifies a sequence of requests.</summary>
    public static string Question(IEnumerable<Request> requests, int version) =>
        $"RESP{version}\n{string.Join('\n', requests)}";

    /// <summary>The answer to a question, which <paramref name="ask"/> gets from the port of a server.</summary>
    public string[] Ask(string question, Func<int, string[]> ask)
    {
        if (_recording == null)
            return ask(OracleServer.PortOf(Release));
        string key = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(question)), 0, 8);
        if (_isLive)
            _recording[key] = ask(OracleServer.PortOf(Release));
        return _recording.GetValueOrDefault(key) ?? throw new InvalidOperationException(
            $"Not recorded. Run the whole fixture with {RewriteVariable}=1 and Redis 8.8.\n{question}");
    }

    /// <summary>As <see cref="Ask"/>, for a conversation that results in one text.</summary>
    public string Converse(string question, Func<int, Task<string>> ask) =>
        Ask(question, port => [Task.Run(() => ask(port)).GetAwaiter().GetResult()])[0];

    /// <summary>The Unix time in milliseconds at which Redis gets, or got, these requests.</summary>
    public long TimeOf(IEnumerable<Request> requests, int version = 2) =>
        Time($"time of {Question(requests, version)}");

    /// <summary>As <see cref="TimeOf"/>, asked after the replies have arrived.</summary>
    public long EndOf(IEnumerable<Request> requests, int version) => Time($"end of {Question(requests, version)}");

    /// <summary>
    /// The replies to requests that start from an empty dataset, and then to <paramref name="reads"/>, which must
    /// follow from them. Redis's help texts are left out.
    /// </summary>
    public Reply[] Run(IReadOnlyList<Request> requests, int version = 2, IEnumerable<Request>? reads = null)
    {
        string[] replies = Ask(Question(requests, version), port =>
        {
            using OracleConnection connection = new(port, version);
            Request[] all = [new Request("FLUSHALL"), .. requests, .. reads ?? []];
            return [.. all.Zip(connection.Run(all), TextOf).Skip(1)];
        });
        return [.. replies.Select(text => Reply.TryRead(Encoding.Latin1.GetBytes(text), out _)!)];
    }

    private long Time(string question) => long.Parse(
        Ask(question, _ => [$"{DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()}"])[0], CultureInfo.InvariantCulture);

    private static string TextOf(Request request, Reply reply) =>
        ReplyTable.IsHelp(request, reply) ? "*1\r\n+help\r\n" : Encoding.Latin1.GetString(reply.Raw);

    private static ConcurrentDictionary<string, string[]> Load(string path)
    {
        if (IsRewriting || !File.Exists(path))
            return [];
        using GZipStream file = new(File.OpenRead(path), CompressionMode.Decompress);
        return JsonSerializer.Deserialize<ConcurrentDictionary<string, string[]>>(file)!;
    }
}
