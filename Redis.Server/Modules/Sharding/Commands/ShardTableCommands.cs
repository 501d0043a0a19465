using System.Diagnostics.CodeAnalysis;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// RAFT.SHARDGROUP ADD, REPLACE and REPLACEIF, which change this group's table of groups and their slots. The words of
/// a request include "RAFT.SHARDGROUP" and the subcommand.
/// </summary>
internal sealed class ShardTableCommands(ServerOptions options, IGroupView group, ShardingService sharding)
{
    private const int MaxGroups = 16383;
    private const string BadCount = "ERR invalid shard group message(1)";

    /// <summary>ADD group.</summary>
    public LocalResult Add(ClientConnection client, List<string> words, RespWriter reply)
    {
        ShardGroupParser parser = new(words, position: 2, numberedFrom: 0);
        if (parser.Read(out string error) is not { } added)
            return reply.Fail(error);

        return ShardCommands.Defer(client, sharding.Finder.AddAsync(group.Self.ClusterId, added));
    }

    /// <summary>REPLACE count group [group ...].</summary>
    public LocalResult Replace(ClientConnection client, List<string> words, RespWriter reply) =>
        TryParseTable(words, out NewTable? table, out string error)
            ? ShardCommands.Defer(client, ReplaceAsync(table))
            : reply.Fail(error);

    /// <summary>
    /// REPLACEIF revision[/version] …: a compare-and-set form of REPLACE, which fails if the revision has changed since
    /// the caller read it with STATE. Changed slots get a version above the given one. Replies with the new revision.
    /// </summary>
    public LocalResult ReplaceIf(ClientConnection client, List<string> words, RespWriter reply)
    {
        long versionToExceed = 0;
        string[] numbers = words.Count > 2 ? words[2].Split('/') : [];
        if (numbers.Length is not (1 or 2) || !ShardGroupParser.TryParseDigits(numbers[0], out long revision))
            return reply.Fail(BadCount);
        if (numbers.Length == 2 && !ShardGroupParser.TryParseDigits(numbers[1], out versionToExceed))
            return reply.Fail(BadCount);

        List<string> withoutRevision = [.. words[..2], .. words[3..]];
        return TryParseTable(withoutRevision, out NewTable? table, out string error)
            ? ShardCommands.Defer(client, ReplaceIfAsync(table, revision, versionToExceed))
            : reply.Fail(error);
    }

    /// <summary>Parses the arguments of REPLACE, and checks that they form a valid table.</summary>
    private bool TryParseTable(List<string> words, [NotNullWhen(true)] out NewTable? table, out string error)
    {
        table = null;
        if (ParseGroups(words, out List<ShardGroup> groups) is { } syntaxError)
        {
            error = syntaxError;
            return false;
        }

        string ownId = group.Self.ClusterId;
        if (ShardTable.TryCreate(ownId, groups, out error) is null)
            return false;

        table = new NewTable(ownId, groups);
        return true;
    }

    /// <summary>Returns an error reply, or null.</summary>
    private static string? ParseGroups(List<string> words, out List<ShardGroup> groups)
    {
        groups = [];
        if (words.Count < 3)
            return ShardGroupCommand.WrongArity;
        if (!ShardGroupParser.TryParseDigits(words[2], out long count) || count > MaxGroups)
            return BadCount;

        // The groups begin after the count, which error messages call "argv[0]", as RedisRaft does.
        ShardGroupParser parser = new(words, position: 3, numberedFrom: 2);
        string error = "";
        while (groups.Count < count && parser.Read(out error) is { } parsed)
            groups.Add(parsed);

        if (error.Length > 0)
            return error;
        if (count == 0 || !parser.IsAtEnd)
            return "ERR invalid shard group message (extra arguments)";
        return null;
    }

    /// <summary>
    /// Fetches the other groups' slot versions first, so that this change gets a higher version than any earlier
    /// REPLACE in any group. Returns an error reply, or null.
    /// </summary>
    private async Task<string?> ReplaceAsync(NewTable table)
    {
        // With raft.external-sharding, an outside system gives each group its table, and groups do not exchange them.
        GroupDigest[] digests = options.Sharding.IsExternal ? []
            : await sharding.Metadata.FetchDigestsAsync().ConfigureAwait(false);
        long highestSlotVersion = digests.Max(digest => (long?)digest.Slots.Max()) ?? 0;
        ShardWriter entry = new ShardWriter(ShardAction.Replace)
            .Text(table.OwnId).Groups(table.Groups).Number(highestSlotVersion);
        return await sharding.Proposals.RunAsync(entry).ConfigureAwait(false);
    }

    private async Task<Action<RespWriter>> ReplaceIfAsync(NewTable table, long expectedRevision, long versionToExceed)
    {
        long newRevision = 0;
        ShardWriter entry = new ShardWriter(ShardAction.ReplaceIf).Number(expectedRevision)
            .Text(table.OwnId).Groups(table.Groups).Number(versionToExceed);
        string? failure = await sharding.Proposals
            .RunAsync(entry, applied: _ => newRevision = sharding.State.Revision).ConfigureAwait(false);
        if (failure is not null)
            return answer => answer.Error(failure);

        return answer => answer.Integer(newRevision);
    }

    private sealed record NewTable(string OwnId, List<ShardGroup> Groups);
}
