using System.Runtime.Serialization;
using NUnit.Framework;
using Raft.Storage.Node;
using static Raft.Core.Tests.Storage.Serialization.Images;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>Constructors that run during a restore, to initialize the members that are left out.</summary>
public sealed class ConstructorTests
{
    [Test]
    public void AConstructor_ChangesNoElementOfItsArgumentAgain()
    {
        Product product = new() { Stock = 10 };
        Order[] restored = Restore(new Order[] { new([new Line(product, 2)]), new([new Line(product, 3)]) });
        Assert.That(restored.Select(order => (order.Lines[0].Product.Stock, order.Lines[0].Bookings)),
            Is.All.EqualTo((5, 1)));
    }

    [Test]
    public void AStateWhoseConstructorFailsInARestore_GetsNoSnapshot([Values(2, 20_000)] int accounts)
    {
        TypedMachine<Bank, int, int> machine = new(new Bank(), (_, _) => 0);
        ((INodeBound<int>)machine).Reset();
        for (int i = 0; i < accounts; i++)
            machine.Current.Accounts.Add(new Account(machine.Current));

        Assert.That(() => machine.Save(),
            Throws.InstanceOf<IOException>().With.InnerException.InstanceOf<SerializationException>()
                .And.Message.Contains("Account.Changed"));
    }

    private sealed class Product
    {
        public int Stock { get; set; }
    }

    private sealed record Line(Product Product, int Count)
    {
        public int Bookings { get; set; }
    }

    private sealed class Order
    {
        public Order(List<Line> lines)
        {
            Lines = lines;
            foreach (Line line in lines)
            {
                line.Product.Stock -= line.Count;
                line.Bookings++;
            }
        }

        public List<Line> Lines { get; }

        public Lock Gate { get; } = new();
    }

    private sealed class Bank
    {
        public List<Account> Accounts { get; } = [];

        public int Count() => Accounts.Count;
    }

    private sealed class Account
    {
        public Account(Bank bank) => (Bank, Changed) = (bank, bank.Count);

        public Bank Bank { get; }

        public Func<int> Changed { get; }
    }
}
