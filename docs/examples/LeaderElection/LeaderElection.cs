using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Raft.Storage;

namespace Embedding;

/// <summary>Leader election without a state machine: one of the copies of this program does the work.</summary>
public sealed class LeaderElection(IRaftNode<NoState> node) : RaftLeaderService<NoState>(node)
{
    public static async Task Main(string[] arguments)
    {
        HostApplicationBuilder builder = Host.CreateApplicationBuilder(arguments);
        builder.Services.AddRaftNode().BindConfiguration("Raft");
        builder.Services.AddHostedService<LeaderElection>();
        await builder.Build().RunAsync();
    }

    protected override async Task LeadAsync(long term, CancellationToken cancellationToken)
    {
        using PeriodicTimer timer = new(TimeSpan.FromSeconds(1));
        do
        {
            Console.WriteLine($"working in term {term}");
        }
        while (await timer.WaitForNextTickAsync(cancellationToken));
    }
}
