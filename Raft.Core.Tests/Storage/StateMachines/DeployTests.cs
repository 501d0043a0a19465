using System.Text.Json;
using Embedding;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>Two builds of a program in separate processes, which read each other's commands and snapshots.</summary>
[Category("Long")]
public sealed class DeployTests
{
    private interface IBook<in TCommand>
    {
        long Sum { get; }

        void Add(TCommand deposit);
    }

    [Test]
    [Category("Smoke")]
    public void ASecondBuild_IsDeployedUnderLoad_AndRolledBack()
    {
        using TemporaryDirectory directory = new();
        string[] program = [typeof(DeployTests).Assembly.Location, "deployed"];
        using CounterProcesses nodes = new("dotnet", [.. program, "1"], TestCluster.FreeAddresses(3), directory.Path);
        for (int node = 0; node < 3; node++)
            nodes.Start(node);

        for (int step = 0, sum = 0; step <= 6; step++)
        {
            for (int node = 0; node < 3; node++)
                Assert.That(nodes.Ask(node, ""), Is.EqualTo($"{++sum}"), $"node {node} at step {step}");

            if (step < 6)
                nodes.Start(step % 3, [.. program, step < 3 ? "2" : "1"]);
        }
    }

    /// <summary>A node that deposits 0 all the time, and 1 for each line of its input.</summary>
    internal static Task<int> RunNodeAsync(string build, string[] addresses) => build == "1"
        ? new Ledger<First.Book, First.Deposit>(amount => new([amount])).RunAsync(addresses)
        : new Ledger<Second.Book, Second.Deposit>(amount => new([amount])).RunAsync(addresses);

    private sealed class Ledger<TBook, TCommand>(Func<int, TCommand> create)
        : RaftStateMachine<TBook, TCommand, long>(new(), JsonSerializerOptions.Default)
        where TBook : IBook<TCommand>, new()
    {
        public async Task<int> RunAsync(string[] addresses)
        {
            RaftNodeOptions options = new()
            {
                Directory = $"node-{addresses[0].Split(':')[1]}",
                Address = addresses[0],
                Members = addresses,
                Timeout = TimeSpan.FromMinutes(1),
            };
            await using RaftNode<long> node = await RaftNode.StartAsync(options, this);
            while (true)
            {
                Task<string?> line = Task.Run(Console.ReadLine);
                while (!await line.EndsWithinAsync(TimeSpan.FromMilliseconds(5)))
                    await ProposeAsync(create(0), Guid.NewGuid());

                if (await line is null)
                    return 0;

                long sum = await ProposeAsync(create(1), Guid.NewGuid());
                await node.TakeSnapshotAsync();
                Console.WriteLine(sum);
            }
        }

        protected override long Apply(TCommand command)
        {
            State.Add(command);
            return State.Sum;
        }
    }

    private static class First
    {
        public sealed record Deposit(IReadOnlyList<int> Amounts);

        public sealed class Book : IBook<Deposit>
        {
            public List<Deposit> Deposits { get; } = [];
            public long Sum => Deposits.Sum(deposit => deposit.Amounts.Sum());
            public void Add(Deposit deposit) => Deposits.Add(deposit);
        }
    }

    private static class Second
    {
        public sealed record Deposit(long[] Amounts, string? Coupon = null, int Priority = 3);

        public sealed class Book : IBook<Deposit>
        {
            private readonly LinkedList<Deposit> _deposits = [];
            public Dictionary<string, int> Coupons { get; } = [];
            public long Sum => _deposits.Sum(deposit => deposit.Amounts.Sum());
            public void Add(Deposit deposit) => _deposits.AddLast(deposit);
        }
    }
}
