using System.Runtime.ExceptionServices;
using Raft.Core;
using Raft.Storage;
using Raft.Storage.Driver;
using Redis.Server.Tools;

namespace Redis.Server.Replica;

/// <summary>
/// Lets a node in place of one Redis start from a shortened log, as Redis does from a shortened append-only file. Such
/// a node has no vote to misuse, and no peer to refill it. A copy of a running node's volume has such a log, but a log
/// that is missing altogether is a loss which the operator must accept.
/// </summary>
internal static class SoleMemberStart
{
    public static bool IsConfigured(ServerOptions options)
    {
        bool namesOthers = options.Raft.BootstrapName?.Count > 1
            || options.Raft.Bootstrap.Any(address => address != options.AdvertisedAddress);
        return options.Raft.ReplacesOneRedis && !namesOthers;
    }

    /// <summary>Rethrows the refusal, with no file changed, unless the files show only this member.</summary>
    public static string AcceptLoss(ReplicaFiles files, LogDamagedException refusal)
    {
        SnapshotFields? snapshot = null;
        if (files.Snapshots.Exists)
        {
            using Stream file = files.Snapshots.OpenRead();
            snapshot = SurvivorFiles.ReadFields(file);
            if (snapshot?.ClusterId != files.Identity.ClusterId)
                ExceptionDispatchInfo.Throw(refusal);
        }
        else if (FileNameCheck.FindNewerSnapshot(files) is { } wrongName)
        {
            throw wrongName;
        }

        EntryId covered = snapshot?.Last ?? EntryId.None;
        return files.AcceptShorterLog(covered, log =>
        {
            ClusterConfiguration? members = log?.LatestConfigurationAfter(covered.Index) ?? snapshot?.Configuration;
            bool isAlone = members?.Members is [var only] && only.Id == files.Identity.NodeId;
            bool hasGap = log?.Entries.Base.Index > covered.Index;
            if (HasMetOtherMember(files))
                ExceptionDispatchInfo.Throw(refusal);

            bool isMissing = log is null || log.Entries.Last == EntryId.None;
            if (isMissing && (isAlone || members is null))
                throw ExplainMissingLog(files, refusal);

            if (!isAlone || hasGap)
                ExceptionDispatchInfo.Throw(refusal);
        }) ?? refusal.Finding!;
    }

    private static FilesRefusedException ExplainMissingLog(ReplicaFiles files, LogDamagedException refusal) => new(
        $"{refusal.Finding} The writes since the last snapshot were in that log, so the node does not start, and "
        + "nothing was changed. Put the log back, or accept the loss with: "
        + $"redis-raft-server recover --dir {ShellSyntax.OfThisSystem.Quote(files.Path)}");

    /// <summary>The lost end of the log may hold a join, of which these are the remaining traces.</summary>
    private static bool HasMetOtherMember(ReplicaFiles files)
    {
        IDisk disk = files.Directory.Disk;
        Metadata self = files.Identity;
        IEnumerable<int> votes = new LossCheck(disk, files.Path, files.LogName).NotesOf(self)
            .Select(note => note.VotedFor).Append(self.VotedFor);
        return PeersMarker.ExistsIn(files)
            || votes.Any(vote => vote != 0 && vote != self.NodeId)
            || disk.Exists(files.Directory.PathOf(StateDigests.MarkerFileName));
    }
}
