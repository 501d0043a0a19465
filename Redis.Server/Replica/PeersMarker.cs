using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Replica;

/// <summary>
/// Maintains an empty file that exists while this node's group may have other members. A founder's log may be the only
/// other record of them, so without this file it would lead alone after losing that log.
/// </summary>
internal sealed class PeersMarker(ReplicaFiles files, ILogger logger)
{
    private bool _isSet = ExistsIn(files);

    public static bool ExistsIn(ReplicaFiles files) =>
        files.Directory.Disk.Exists(files.Directory.PathOf(ReplicaFiles.PeersName));

    /// <summary>
    /// Called under the consensus lock at the end of a step, so the file is durable before a new member gets an entry.
    /// </summary>
    public void Update(RaftServer server)
    {
        // A joining follower replays configurations of one member too, and a removal counts only once it is committed.
        if (server.Configuration.Members.Count > 1)
            Set(true);
        else if (_isSet && server.Role == RaftRole.Leader && server.Cursors.Committed == server.Cursors.Last)
            Set(false);
    }

    private void Set(bool hasPeers)
    {
        if (hasPeers == _isSet)
            return;

        _isSet = hasPeers;
        try
        {
            if (hasPeers)
                files.Directory.CreateMarker(ReplicaFiles.PeersName);
            else
                files.Directory.Delete(ReplicaFiles.PeersName);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            // A node must start on a full disk too.
            logger.LogWarning(
                "{File} is out of date until the next start: {Reason}", ReplicaFiles.PeersName, exception.Message);
        }
    }
}
