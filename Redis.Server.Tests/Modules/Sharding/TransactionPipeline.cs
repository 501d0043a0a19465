using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// Transactions that one connection has in flight together, between other requests. Each appends its letter to a new
/// key and reads that key, so that its reply shows which ones have run before it, and in what order.
/// </summary>
internal sealed class TransactionPipeline(string key)
{
    private const string Letters = "abcdef";

    public Request[] Requests { get; } = [.. Letters.SelectMany(letter => RequestsOf(key, letter)), new("DEL", key)];

    /// <summary>Describes the first reply that the earlier ones contradict; null if there is none.</summary>
    public string? FindViolation(List<Reply> replies)
    {
        string acknowledged = "";
        string inDoubt = "";
        foreach ((char letter, Reply[] own) in Letters.Zip(replies.Chunk(Requests.Length / Letters.Length)))
        {
            Reply exec = own[^1];
            if (exec.Elements is [_, { AsString: var seen }])
            {
                acknowledged += letter;
                if (string.Concat(seen.Where(one => !inDoubt.Contains(one, StringComparison.Ordinal))) != acknowledged)
                    return $"{key} is {seen} after {acknowledged} were acknowledged, with '{inDoubt}' in doubt";
            }
            else if (Replies.IsUnknown(exec.Raw))
            {
                inDoubt += letter;
            }
        }

        return null;
    }

    private static Request[] RequestsOf(string key, char letter) =>
    [
        letter % 2 == 0 ? new("STRLEN", key) : new("PING"),
        new("MULTI"), new("APPEND", key, $"{letter}"), new("GET", key), new("EXEC"),
    ];
}
