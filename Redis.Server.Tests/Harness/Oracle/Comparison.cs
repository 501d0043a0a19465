using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// Runs request sequences on a real redis-server and on our executor, starting from an empty dataset, and reports
/// differences in the replies or the resulting data. A second executor, muted like a follower's, must end with the same
/// digest.
/// </summary>
internal sealed class Comparison(IEnumerable<CommandFamily> families, ReferenceRedis redis)
{
    private readonly ReplyTable _rules = new(families);

    /// <summary>Number of commands compared so far.</summary>
    public int Commands { get; private set; }

    /// <summary>
    /// Returns null if everything matches, otherwise the sequence and the difference as redis-cli lines.
    /// </summary>
    public string? FindDifference(IReadOnlyList<Request> requests, int version)
    {
        using LocalExecutor local = new(redis.Release), follower = new(redis.Release);
        local.Writer.Version = version;
        follower.Writer.IsMuted = true;
        follower.Now = local.Now = redis.TimeOf(requests, version);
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
        Reply[] theirs = redis.Run(requests, version, all.Skip(requests.Count));
        _rules.Delay = redis.EndOf(requests, version) - local.Now;
        for (int i = 0; i < all.Count; i++)
        {
            if (!_rules.AreAlike(all[i], ours[i], theirs[i]))
                return Describe(requests, version, all[i], ours[i], theirs[i]);
        }

        Digest digest = Digest.Of(local.Databases), replica = Digest.Of(follower.Databases);
        return digest.Equals(replica) ? null : $"{Lines(requests)}\nleader's digest {digest}, follower's {replica}";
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
