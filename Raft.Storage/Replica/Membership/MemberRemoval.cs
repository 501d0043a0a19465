using System.Globalization;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// Handles the steps after a member is removed. The leader stops replicating to the removed node, so that node may
/// never receive the entry that removes it. The leader therefore notifies the node, which verifies that it was indeed
/// removed, stops, and archives its files.
/// </summary>
internal sealed class MemberRemoval(MembershipContext context)
{
    private const string ArchivePrefix = "removed-node-";

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(50);

    public static bool HasArchive(string directory) =>
        Directory.Exists(directory) && Directory.EnumerateDirectories(directory, $"{ArchivePrefix}*").Any();

    /// <summary>
    /// Notifies a removed node. This is best effort: the node also finds out at its next handshake with a member.
    /// </summary>
    public async Task NotifyAsync(Member member)
    {
        using CancellationTokenSource limit = Platform.NewTimeout(context.Options.ResponseTimeout);
        try
        {
            await context.Protocol.NotifyRemovedAsync(member.Id, member.Address, limit.Token).ConfigureAwait(false);
        }
        catch (IOException exception)
        {
            context.Logger.LogDebug(
                "Node {NodeId} could not be notified of its removal: {Reason}", member.Id, exception.Message);
        }
    }

    /// <inheritdoc cref="ClusterMembership.VerifyRemovedAsync"/>
    public async Task<string?> VerifyAsync()
    {
        int self = context.NodeId;
        IReadOnlyList<Member> members = context.Configuration.Members;
        Member[] others = [.. members.Where(member => member.Id != self)];

        // If this node is missing from its own configuration, the removal is proven.
        if (others.Length == members.Count)
            return null;

        if (others.Length == 0)
            return $"node {self} is the only member of its cluster: there would be none without it";

        // Ask the other members repeatedly, because the notification can arrive before they have applied the removal.
        using CancellationTokenSource limit = Platform.NewTimeout(context.Options.ResponseTimeout);
        while (!limit.IsCancellationRequested)
        {
            foreach (Member other in others)
            {
                if (await ConfirmsRemovalAsync(other, limit.Token).ConfigureAwait(false))
                    return null;
            }

            await Platform.Delay(RetryInterval).ConfigureAwait(false);
        }

        return $"node {self} is a member of its cluster: {context.SettingNames.Remove} {self} takes it out";
    }

    /// <inheritdoc cref="ClusterMembership.ArchiveRemovedNode"/>
    public void ArchiveFiles()
    {
        Invariant.Check(!context.Replica.IsStarted, "Raft must not run while its files are moved.");
        int nodeId = context.NodeId;
        string archive =
            context.Replica.Files!.Archive(string.Create(CultureInfo.InvariantCulture, $"{ArchivePrefix}{nodeId}"));
        context.Logger.LogWarning(
            "Node {NodeId} was removed from its cluster; its files are now in {Directory}", nodeId, archive);
    }

    private async Task<bool> ConfirmsRemovalAsync(Member other, CancellationToken cancellation)
    {
        try
        {
            // The handshake returns false if the other member replies that this node was removed.
            return !await context.Protocol.HandshakeAsync(other.Id, other.Address, cancellation).ConfigureAwait(false);
        }
        catch (IOException)
        {
            return false;
        }
    }
}
