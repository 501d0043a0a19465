using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>Puts a snapshot that the leader has sent in the place of this node's state.</summary>
internal sealed class SnapshotInstalling(
    Consensus consensus, Application application, Admission admission, NodeIdentity self, ElectionPause pause,
    SnapshotLoading loading, AppliedProposals proposals, Action<Exception> fail, ServerOptions options)
{
    private BackgroundThread? _thread;

    /// <summary>On the application's turn; loading goes on on a thread of its own.</summary>
    public void Begin(SnapshotStore store, SnapshotId id)
    {
        application.IsLoading = true;
        pause.BeginCatchUp();
        admission.IsInstalling = true;
        _thread = BackgroundThread.Start("snapshot install", () => Load(store, id));
    }

    /// <summary>Waits a while for a loading that was given up.</summary>
    public void End() => _thread?.Join(options.Raft.ElectionTimeout);

    private void Load(SnapshotStore store, SnapshotId id)
    {
        try
        {
            RaftSnapshot? installed = null;
            if (options.Raft.Failures.SnapshotDisableLoad)
                Platform.Sleep(options.Raft.ElectionTimeout); // otherwise the leader would send it again and again
            else
                installed = loading.Install(store, id, self.ClusterId);

            admission.IsInstalling = false;
            application.RunOnTurn(() => consensus.Step(server => SnapshotLoaded(server, id, installed)));
            pause.EndCatchUp();
        }
        catch (OperationCanceledException)
        {
            // The node stops.
        }
        catch (Exception exception)
        {
            fail(exception);
        }
    }

    private void SnapshotLoaded(RaftServer server, SnapshotId id, RaftSnapshot? installed)
    {
        if (installed is not null)
        {
            consensus.SnapshotInstalled(server, id, proposals.Latest(consensus.Run));
            application.StartFrom(installed);
        }
        else
        {
            application.StateStays();
            application.IsLoading = false;
            server.SnapshotRejected(id);
        }
    }
}
