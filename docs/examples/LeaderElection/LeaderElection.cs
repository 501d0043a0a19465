using System.Net.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Raft.Storage;

namespace Embedding;

/// <summary>Leader election without a state machine: one of the copies of this program does the work.</summary>
public sealed class LeaderElection(IRaftNode<NoState> node) : RaftLeaderService<NoState>(node)
{
    /// <summary>Runs one node, with the settings in the section Raft of the configuration.</summary>
    public static async Task<int> Main(string[] arguments)
    {
        try
        {
            await RunAsync(arguments);
            return 0;
        }
        catch (Exception e) when (e is SocketException or StorageException or ArgumentException)
        {
            Console.Error.WriteLine(e.Message); // the port or the directory is in use, or a setting is wrong
            return 1;
        }
    }

    private static async Task RunAsync(string[] arguments)
    {
        HostApplicationBuilder builder = Host.CreateApplicationBuilder(arguments);
        builder.Services.AddRaftNode().BindConfiguration("Raft");
        builder.Services.AddHostedService<LeaderElection>();
        using IHost host = builder.Build();
        await host.StartAsync();
        Console.WriteLine("Only the leader works. Press Ctrl+C to stop this node, and another one takes over.");
        await host.WaitForShutdownAsync();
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
