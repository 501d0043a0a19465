using System.Reflection;
using System.Text;
using NUnit.Framework;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Info;
using Redis.Server.Replica;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Info;

/// <summary>Another thread opens the log and starts Raft, so one INFO may see the node before and after that.</summary>
internal sealed class InfoAtStartTests
{
    [Test]
    public void FiguresFromBeforeTheLogWasOpened_AreZero()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        RaftHost host = cluster[1].Server.Host;
        IGroupView group = DispatchProxy.Create<IGroupView, StartingGroup>();
        ((StartingGroup)group).Started = host.Group;
        RaftInfoSection section = new(new ServerOptions([]), cluster[1].Server.Context.Databases, group, host,
            host.ApplyLoop, host.Status, _ => [], host.Meter, host.Hooks, cluster[1].Server.Context.State.Changes);
        StringBuilder text = new();

        cluster[1].Post(() => section.Write(text));
        cluster.RunFor(10);

        Assert.That(text.ToString(), Does.Contain("raft_role:leader").And.Contain("raft_fsync_count:0\r\n"));
    }

    [System.Diagnostics.CodeAnalysis.SuppressMessage("Performance", "CA1852", Justification = "The proxy derives.")]
    internal class StartingGroup : DispatchProxy
    {
        public IGroupView? Started { get; set; }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
        {
            object? result = targetMethod!.Invoke(Started, args);
            return result is ReplicaStatistics figures ? figures with { Syncs = null } : result;
        }
    }
}
