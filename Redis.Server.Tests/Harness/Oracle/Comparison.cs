using System.Diagnostics;
using Redis.Server.Engine;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// Runs request sequences on a real redis-server and on our executor, starting from an empty dataset, and reports
/// differences in the replies or the resulting data. A second executor, muted like a follower's, must end with the same
/// digest.
/// </summary>
internal sealed class Comparison : IDisposable
{
    private readonly OracleRelease _release;
    private readonly OracleConnection _oracle2;
    private readonly OracleConnection _oracle3;
    private readonly ReplyTable _rules;

    public Comparison(IEnumerable<CommandFamily> families, OracleRelease release = OracleRelease.Redis70)
    {
        _release = release;
        _oracle2 = OracleServer.Connect(2, release);
        _oracle3 = OracleServer.Connect(3, release);
        _rules = new ReplyTable(families, release);
    }

    /// <summary>Number of commands compared so far.</summary>
    public int Commands { get; private set; }

    /// <summary>
    /// Returns null if everything matches, otherwise the sequence and the difference as redis-cli lines.
    /// </summary>
    public string? FindDifference(IReadOnlyList<Request> requests, int version)
    {
        long started = Stopwatch.GetTimestamp();
        using LocalExecutor local = new(_release), follower = new(_release);
        local.Writer.Version = version;
        follower.Writer.IsMuted = true;
        follower.Now = local.Now;
        List<Request> all = [.. requests];
        List<Reply> ours = [];
        foreach (Request request in requests)
        {
            ours.Add(local.Run(request));
            follower.RunRaw(request);
        }

        foreach (Request request in Dataset.Read(local.Run))
        {
            all.Add(request);
            ours.Add(local.Run(request));
        }

        Commands += requests.Count;
        OracleConnection oracle = version == 3 ? _oracle3 : _oracle2;
        List<Reply> theirs = oracle.Run([new Request("FLUSHALL"), .. all]).Skip(1).ToList();
        _rules.Delay = (long)Stopwatch.GetElapsedTime(started).TotalMilliseconds;
        for (int i = 0; i < all.Count; i++)
        {
            if (!_rules.AreAlike(all[i], ours[i], theirs[i]))
                return Describe(requests, version, all[i], ours[i], theirs[i]);
        }

        Digest digest = Digest.Of(local.Databases), replica = Digest.Of(follower.Databases);
        return digest.Equals(replica) ? null : $"{Lines(requests)}\nleader's digest {digest}, follower's {replica}";
    }

    public void Dispose()
    {
        _oracle2.Dispose();
        _oracle3.Dispose();
    }

    public static string Describe(IReadOnlyList<Request> requests, int version, Request request, Reply ours,
        Reply theirs) =>
        $"""
        RESP{version}, from FLUSHALL:
        {Lines(requests)}
        differs at: {request}
              ours: {ours}
             redis: {theirs}
        """;

    private static string Lines(IReadOnlyList<Request> requests) =>
        string.Join('\n', requests.Select(request => "  " + request));
}
