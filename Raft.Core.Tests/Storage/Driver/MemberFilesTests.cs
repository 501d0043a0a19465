using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Driver;

internal sealed class MemberFilesTests
{
    /// <summary>A server that forgot its vote could vote twice in one term.</summary>
    [Test]
    public void A_server_is_restarted_with_its_term_and_its_vote()
    {
        using TemporaryDirectory directory = new();
        using (ReplicaFiles before = new(directory["node"], "log", "snapshot"))
        {
            before.SaveIdentity("cluster", 1, isFounding: false);
            before.OpenLog(static log => log, NullLogger.Instance);
            before.SaveTermAndVote(term: 7, votedFor: 3);
        }

        using ReplicaFiles files = new(directory["node"], "log", "snapshot");
        files.OpenLog(static log => log, NullLogger.Instance);
        RaftRestart restart = files.Restart(snapshot: null);
        Assert.That((restart.Term, restart.VotedFor), Is.EqualTo((7, 3)));
    }
}
