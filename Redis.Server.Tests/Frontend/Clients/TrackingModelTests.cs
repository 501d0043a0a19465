using NUnit.Framework;
using Redis.Server.Engine.Tracking;

namespace Redis.Server.Tests.Frontend.Clients;

/// <summary>The table of tracked keys against a set of pairs, while clients leave and return between sweeps.</summary>
internal sealed class TrackingModelTests
{
    [Test]
    public void AnySteps_InvalidateEachReadOnce_AndLeaveNothing([Range(1, 3)] int seed)
    {
        Random random = new(seed);
        TrackingTable table = new();
        ClientTracker[] trackers = [.. Enumerable.Range(0, 12).Select(_ => new ClientTracker(null!))];
        HashSet<(ClientTracker Tracker, byte Key)> model = [];
        for (int step = 0; step < 3000; step++)
        {
            ClientTracker tracker = trackers[random.Next(trackers.Length)];
            byte key = (byte)random.Next(10 * seed);
            switch (random.Next(100))
            {
                case 0:
                    table.Clear(trackers);
                    model.Clear();
                    break;
                case < 10:
                    table.Remove(tracker);
                    model.RemoveWhere(read => read.Tracker == tracker);
                    break;
                case < 20:
                    table.Remove([key], OnRemoved);
                    Assert.That(model.All(read => read.Key != key));
                    break;
                case < 23 when table.KeyCount > 0:
                    table.Evict(OnRemoved);
                    break;
                case < 26:
                    table.Sweep(10_000);
                    Assert.That(table.HasStaleItems, Is.False);
                    Assert.That(table.KeyCount, Is.EqualTo(model.DistinctBy(read => read.Key).Count()));
                    break;
                default:
                    table.Add([key], tracker);
                    model.Add((tracker, key));
                    break;
            }

            Assert.That(table.ItemCount, Is.EqualTo(model.Count));
        }

        Array.ForEach(trackers, table.Remove);
        table.Sweep(10_000);
        Assert.That((table.KeyCount, table.Bytes), Is.EqualTo((0, 0)));

        void OnRemoved(ClientTracker reader, byte[] name) => Assert.That(model.Remove((reader, name[0])));
    }
}
