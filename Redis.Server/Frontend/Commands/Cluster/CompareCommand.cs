using System.Globalization;
using System.Text;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// RAFT.COMPARE, which compares digests of the members' data, and the INFO fields that report the latest result.
/// </summary>
internal static class CompareCommand
{
    private const CommandFlags Flags = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti |
        CommandFlags.Loading | CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
        [new LocalCommand("raft.compare", 1, Flags, AclCategories.None, Compare)];

    /// <summary>
    /// A warning for the operator if members' data differs or has differed; otherwise null. Thread-safe.
    /// </summary>
    public static string? Warning(StateDigests digests) =>
        digests.IsDiverged ? "its data differs from the majority's, and it serves nothing until it has reloaded it"
        : digests.Latest is { Outcome: ComparisonOutcome.NoMajority } split
            ? $"the data of nodes {string.Join(", ", split.Differing)} differs, and no majority agrees"
        : digests.NeedsAttention
            ? "its data differed from the majority's and was reloaded; its earlier files are in the folder 'diverged'"
        : null;

    /// <summary>Writes the fields of INFO raft.</summary>
    public static void WriteInfo(StringBuilder text, StateDigests digests)
    {
        StateComparison? latest = digests.Latest;
        text.Append(CultureInfo.InvariantCulture, $"raft_digest_index:{latest?.Index ?? 0}\r\n");
        text.Append(CultureInfo.InvariantCulture, $"raft_digest_outcome:{NameOf(latest?.Outcome)}\r\n");
        if (Warning(digests) is { } warning)
            text.Append(CultureInfo.InvariantCulture, $"raft_digest_warning:{warning}\r\n");
    }

    private static string NameOf(ComparisonOutcome? outcome) => outcome switch
    {
        ComparisonOutcome.Equal => "equal",
        ComparisonOutcome.MinorityDiffers => "minority-differs",
        ComparisonOutcome.NoMajority => "no-majority",
        _ => "inconclusive",
    };

    /// <summary>Returns true if the reply has been written, and false if it follows when the comparison ends.</summary>
    private static bool Compare(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!client.Services.Host.Consensus.IsStarted)
        {
            reply.Raw(client.Services.Host.Admission.Refusal(null)!);
            return true;
        }

        _ = CompareAsync(client);
        return false;
    }

    private static async Task CompareAsync(ClientConnection client)
    {
        StateComparison result = await client.Services.Host.Replica.Digests.CompareAsync().ConfigureAwait(false);
        client.Services.Host.ApplyLoop.Complete(client.Requests, reply =>
        {
            reply.MapHeader(4);
            reply.BulkString("outcome"u8);
            reply.BulkString(Encoding.ASCII.GetBytes(NameOf(result.Outcome)));
            reply.BulkString("index"u8);
            reply.Integer(result.Index);
            WriteIds(reply, "agreeing"u8, result.Agreeing);
            WriteIds(reply, "differing"u8, result.Differing);
        });
    }

    private static void WriteIds(RespWriter reply, ReadOnlySpan<byte> name, IReadOnlyList<int> ids)
    {
        reply.BulkString(name);
        reply.ArrayHeader(ids.Count);
        foreach (int id in ids)
            reply.Integer(id);
    }
}
