using Redis.Server.Data;
using Redis.Server.Replication;
using Redis.Server.Scripting;
using Redis.Server.Shards;

namespace Redis.Server.Member;

/// <summary>What snapshots hold besides the keys.</summary>
internal static class SnapshotContents
{
    /// <summary>Registers all of it with a new state.</summary>
    public static void Register(CommandContext context) => context.SnapshotParts =
    [
        new BlockedClientsPart(context.Databases.Blocked), context.Scripts.Cache, context.Scripts.Libraries,
        new DataOptionsPart(context), new GroupVersionPart(context), new OnceAnswersPart(context.Databases),
        context.Following, context.ReplicaFeed, context.Shards, context.Shards.Common, context.Shards.Announcements,
        context.BackupTimes, new AppliedProposalsPart(context.Proposals), context.ReplicatedWatches,
        new BackupOrigins(context),
    ];
}
