using System.Globalization;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Tells nodes that they were removed from the cluster; a removed node stops and moves its files aside.
/// </summary>
internal sealed class Retirement(
    Consensus consensus, NodeIdentity self, ServerOptions options, NodeClient nodeClient, ILogger logger)
{
    /// <summary>Prefix of the folder for the files of a removed node; its id follows.</summary>
    public const string FolderPrefix = "removed-node-";

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    /// <summary>
    /// A member was removed, by its id: its connections end here. It may not have been told, and learns it from whoever
    /// it then dials.
    /// </summary>
    public event Action<int>? MemberRemoved;

    /// <summary>
    /// Null when the cluster goes on without this node; otherwise why it has to stay. Who says that it was removed may
    /// be wrong: its own log knows, or another member does.
    /// </summary>
    public async Task<string?> ObjectionAsync()
    {
        IReadOnlyList<Raft.Core.Member> members = consensus.Read((server, _) => server.Configuration.Members, []);
        Raft.Core.Member[] others = [.. members.Where(member => member.Id != self.NodeId)];
        if (others.Length == members.Count)
            return null;

        using CancellationTokenSource limit = Platform.NewTimeout(options.Raft.ResponseTimeout);
        while (others.Length > 0 && !limit.IsCancellationRequested)
        {
            foreach (Raft.Core.Member other in others)
            {
                try
                {
                    await nodeClient.MeetAsync(self.ForPeers, other.Id, other.Address, limit.Token)
                        .ConfigureAwait(false);
                }
                catch (NodeRemovedException)
                {
                    return null;
                }
                catch (IOException)
                {
                    // Another one may know.
                }
            }

            await Platform.Delay(Pause).ConfigureAwait(false); // the leader may say so before it has applied it
        }

        return others.Length == 0
            ? $"node {self.NodeId} is the only member of its cluster: there would be none without it"
            : $"node {self.NodeId} is a member of its cluster: RAFT.NODE REMOVE {self.NodeId} takes it out";
    }

    /// <summary>
    /// A configuration was applied: tells the nodes that it removed, best effort, when this node leads.
    /// </summary>
    public void Applied(ClusterConfiguration before, ClusterConfiguration configuration, bool leads)
    {
        foreach (Raft.Core.Member member in before.Members.Where(m => configuration.Find(m.Id) is null))
        {
            MemberRemoved?.Invoke(member.Id);
            if (leads)
                _ = TellAsync(member);
        }
    }

    /// <summary>
    /// Moves the node's files into a directory of their own, so that nothing is lost and the next start is that of a
    /// node without a cluster.
    /// </summary>
    public void PutAside(int nodeId)
    {
        string target = Path.Combine(options.Directory,
            string.Create(CultureInfo.InvariantCulture, $"{FolderPrefix}{nodeId}"));
        IDisk disk = Platform.Simulation?.Disk ?? new PosixDisk();
        disk.CreateDirectory(target);

        // The lock file stays: it is still held, and Windows cannot move it. The metadata goes last, so that after an
        // interruption the remaining snapshot is not mistaken for a file to import.
        IEnumerable<string> names = disk.List(options.Directory)
            .Where(name => name == options.DbFileName || name.StartsWith("raft.", StringComparison.Ordinal)
                || name.StartsWith(options.Raft.LogFileName, StringComparison.Ordinal))
            .Where(name => name != DataDirectory.LockName)
            .OrderBy(name => name == MetadataFile.FileName);
        foreach (string name in names)
            disk.Rename(Path.Combine(options.Directory, name), Path.Combine(target, name));

        disk.SyncDirectory(target);
        disk.SyncDirectory(options.Directory);
        logger.LogWarning("Node {NodeId} was removed from its cluster; its files are now in {Directory}", nodeId,
            target);
    }

    private async Task TellAsync(Raft.Core.Member member)
    {
        try
        {
            using CancellationTokenSource limit = Platform.NewTimeout(options.Raft.ResponseTimeout);
            await nodeClient.AskAsync(member.Address,
                ["RAFT.NODESHUTDOWN", member.Id.ToString(CultureInfo.InvariantCulture)],
                limit.Token).ConfigureAwait(false);
        }
        catch (IOException exception)
        {
            logger.LogDebug("Node {NodeId} could not be told that it was removed: {Reason}", member.Id,
                exception.Message);
        }
    }
}
