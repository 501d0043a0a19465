using System.Collections.Immutable;
using System.IO.Compression;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Raft.Storage;

namespace Embedding;

[JsonDerivedType(typeof(Schedule), "schedule")]
[JsonDerivedType(typeof(Cancel), "cancel")]
[JsonDerivedType(typeof(Release), "release")]
[JsonDerivedType(typeof(Finish), "finish")]
public closed record JobCommand(string Job)
{
    public sealed record Schedule(string Job, uint Seconds) : JobCommand(Job);

    public sealed record Cancel(string Job) : JobCommand(Job);

    public sealed record Release(string Job) : JobCommand(Job);

    public sealed record Finish(string Job) : JobCommand(Job);
}

/// <summary>The state machine. A job is a timer until it is due, and then in the state until it has finished.</summary>
public sealed class Jobs() : RaftStateMachine<ImmutableList<string>, JobCommand, string>([], new JobSerializer())
{
    protected override bool IsStateImmutable => true;

    protected override string Apply(JobCommand command) => command switch
    {
        null or { Job: null } => throw new ArgumentException("The command names no job."), // refused; nodes continue
        JobCommand.Schedule schedule => Schedule(schedule.Job, schedule.Seconds),
        JobCommand.Cancel cancel => CancelTimer(cancel.Job) ? "cancelled" : "not scheduled",
        JobCommand.Release release => Release(release.Job),
        JobCommand.Finish finish => Finish(finish.Job),
    };

    private string Schedule(string job, uint seconds)
    {
        SetTimer(job, TimeSpan.FromSeconds(seconds), new JobCommand.Release(job));
        return "scheduled";
    }

    private string Release(string job)
    {
        State = State.Add(job);
        return "due";
    }

    private string Finish(string job)
    {
        State = State.Remove(job);
        return "finished";
    }
}

/// <summary>
/// Runs due jobs on the leader. A job runs again if its leader fails before recording that it finished.
/// </summary>
public sealed class JobRunner(IRaftNode<string> node, Jobs jobs) : RaftLeaderService<string>(node)
{
    protected override async Task LeadAsync(long term, CancellationToken cancellationToken)
    {
        using PeriodicTimer timer = new(TimeSpan.FromMilliseconds(100));
        while (await timer.WaitForNextTickAsync(cancellationToken))
        {
            foreach (string job in await jobs.ReadAsync(due => due, cancellationToken))
            {
                Console.WriteLine($"{job} runs in term {term}");
                await jobs.ProposeAsync(new JobCommand.Finish(job), cancellationToken);
            }
        }
    }
}

[JsonSerializable(typeof(ImmutableList<string>))]
[JsonSerializable(typeof(JobCommand))]
internal sealed partial class JobJson : JsonSerializerContext;

/// <summary>Compressed JSON. For plain JSON, pass <c>JobJson.Default.Options</c> instead of a serializer.</summary>
internal sealed class JobSerializer : IRaftSerializer
{
    public void Serialize<T>(Stream destination, T value)
    {
        using DeflateStream compressed = new(destination, CompressionLevel.Fastest, leaveOpen: true);
        JsonSerializer.Serialize(compressed, value, typeof(T), JobJson.Default);
    }

    public T Deserialize<T>(Stream source)
    {
        using DeflateStream plain = new(source, CompressionMode.Decompress, leaveOpen: true);
        return (T)JsonSerializer.Deserialize(plain, typeof(T), JobJson.Default)!;
    }
}

/// <summary>A job scheduler. Any node takes commands from its console.</summary>
public static class JobScheduler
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
        builder.Services.AddRaftNode<Jobs, string>().BindConfiguration("Raft");
        builder.Services.AddHostedService<JobRunner>();
        IHost host = builder.Build();
        if (builder.Configuration["restore"] is { } path)
        {
            await using FileStream backup = File.OpenRead(path);
            await host.Services.RestoreRaftNodeAsync(backup);
        }

        Jobs jobs = host.Services.GetRequiredService<Jobs>();
        await host.StartAsync();
        Console.WriteLine("Type 'backup 10' to run the job 'backup' in 10 seconds, or 'backup' to cancel it.");
        IRaftNode<string> node = host.Services.GetRequiredService<IRaftNode<string>>();
        _ = ShowTimersAsync(node, jobs);
        _ = ShowLeadersAsync(node);
        _ = Task.Run(() => ReadCommandsAsync(jobs));
        await host.WaitForShutdownAsync();
    }

    private static async Task ShowTimersAsync(IRaftNode<string> node, Jobs jobs)
    {
        while (!node.Completion.IsCompleted)
        {
            try
            {
                // A node that starts applies its log again. A watch that begins within a read skips those old commands.
                var commands = await jobs.ReadAsync(_ => jobs.WatchAsync());
                await foreach (AppliedCommand<JobCommand, string> applied in commands)
                {
                    if (applied.Timer is not null)
                        Console.WriteLine($"{applied.Command.Job} is {applied.Result}");
                }
            }
            catch (Exception e) when (e is RaftUnavailableException { IsTransient: true } or RaftWatchEndedException)
            {
                // There is no leader yet, or a snapshot has replaced the state.
            }
        }
    }

    private static async Task ShowLeadersAsync(IRaftNode<string> node)
    {
        await foreach (ClusterEvent view in node.WatchClusterAsync())
        {
            if (view.Changes.HasFlag(ClusterChanges.Leader) && view.Leader != 0)
                Console.WriteLine($"node {view.Leader} leads in term {view.Term}");
        }
    }

    private static async Task ReadCommandsAsync(Jobs jobs)
    {
        while (await Console.In.ReadLineAsync() is { } line)
        {
            JobCommand command = line.Split(' ') is [string job, string delay] && uint.TryParse(delay, out uint seconds)
                ? new JobCommand.Schedule(job, seconds) : new JobCommand.Cancel(line);
            try
            {
                Console.WriteLine($"{command.Job} is {await jobs.ProposeAsync(command)}");
            }
            catch (Exception e) when (e is RaftUnavailableException or RaftOutcomeUnknownException)
            {
                Console.WriteLine(e.Message);
            }
        }
    }
}
