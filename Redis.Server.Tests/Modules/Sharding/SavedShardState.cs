using System.Runtime.InteropServices;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Every field that <see cref="ShardState"/> reaches is equal after a save and a load, or exempt.</summary>
internal static class SavedShardState
{
    private static readonly Dictionary<string, string> Exempt = new()
    {
        ["ShardState.Changed"] = "the node's subscribers",
        ["ShardState.Changes"] = "only shows this node that there is something to send",
        ["ShardState.Refusal"] = "the reply to the latest entry",
        ["SlotGuard.LastRefusal"] = "the reply to the latest request",
        ["SlotGuard.HasChangedMetadata"] = "describes the latest request",
        ["SlotGuard._request"] = "describes the latest request",
        ["SlotGuard._parser"] = "holds the latest request",
        ["ChunkCommands._parser"] = "holds the latest chunk",
        ["ChunkCommands._found"] = "holds the keys of the latest chunk",
        ["ChunkCommands.Reply"] = "is discarded",
        ["SlotOwners._versions"] = "0 and 1 mean the same for a slot of this group, so VersionOf is compared",
        ["PublishedMessages._buffer"] = "messages are delivered at most once, and no entry reads these",
        ["PublishedMessages._bytes"] = "the size of that buffer",
        ["PublishedMessages._firstRetained"] = "the start of that buffer",
    };

    // Both types are references back to the roots.
    private static readonly ObjectGraph Graph = new(
        (type, name) => type == typeof(CommandContext) || type == typeof(ShardState) || Exempt.ContainsKey(name),
        ViewOf);

    /// <summary>Replaces the module's state in one engine by what a snapshot of the other holds.</summary>
    public static void Copy(CommandContext from, CommandContext to)
    {
        RdbExtras extras = [];
        foreach (ISnapshotPart part in PartsOf(from))
            part.Save(extras);

        to.Version = from.Version;
        foreach (ISnapshotPart part in PartsOf(to))
            part.Restore(extras);
    }

    public static string? FindDifference(CommandContext original, CommandContext loaded) =>
        Graph.FindDifference(StateOf(original), StateOf(loaded));

    private static IEnumerable<ISnapshotPart> PartsOf(CommandContext context) =>
        context.State.SnapshotParts.Where(part => part.GetType().Namespace == typeof(ShardState).Namespace);

    private static object?[] StateOf(CommandContext context)
    {
        ShardState state = ShardState.Of(context);
        string? versions = state.Table is { } table ? new ShardWriter().Versions(table).ToBase64() : null;
        return [state, versions, context.State.Slots is null, context.Databases[0].Slots is null];
    }

    private static object ViewOf(object value) => value switch
    {
        ushort[] owners => Convert.ToBase64String(MemoryMarshal.AsBytes(owners.AsSpan())),
        _ when value.GetType() is { IsGenericType: true } type && type.GetGenericTypeDefinition() == typeof(Dict<>) =>
            Enumerable.Range(0, (int)type.GetProperty("Count")!.GetValue(value)!).Select(index => (
                type.GetMethod(nameof(Dict<>.KeyArrayAt))!.Invoke(value, [index]),
                type.GetMethod(nameof(Dict<>.ValueAt))!.Invoke(value, [index]))).ToList(),
        _ => value,
    };
}
