using System.Diagnostics;
using System.Globalization;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Store;

namespace Redis.Server.Tests.Engine.Store;

internal sealed class DatabasesTests
{
    /// <summary>Totals over all databases must match the individual databases.</summary>
    [FsCheck.NUnit.Property(MaxTest = 300)]
    public bool Totals_MatchTheIndividualDatabases(ushort[] operations)
    {
        Databases databases = new() { Now = 100 };
        foreach (ushort operation in operations)
        {
            Redis.Server.Engine.Store.Keyspace keyspace = databases[operation / 8 % 11];
            byte[] key = Encoding.ASCII.GetBytes(
                (operation / 88 % 5).ToString(CultureInfo.InvariantCulture));
            switch (operation % 8)
            {
                case < 4:
                    keyspace.SetString(key, new byte[operation % 3 * 2000]);
                    keyspace.SetExpiry(key, 100 + (operation % 100));
                    break;
                case 4:
                    keyspace.Remove(key);
                    break;
                case 5:
                    keyspace.Flush();
                    break;
                case 6:
                    keyspace.Swap(databases[operation % 11]);
                    break;
                default:
                    databases.Now += 10;
                    int budget = operation % 5;
                    int[] left = ExpectedAfter(databases, budget);
                    databases.RemoveExpired(budget);
                    if (!left.SequenceEqual(databases.Used.ToArray().Select(one => one.Count)))
                        return false;
                    break;
            }

            if (operation % 3 == 0)
                databases.EndEntry();
            if (databases.EarliestExpiry != databases.Used.ToArray().Min(one => one.EarliestExpiry))
                return false;
        }

        databases.EndEntry();
        return databases.UsedMemory == databases.Used.ToArray().Sum(one => one.UsedMemory)
            && databases.Used.ToArray().Select(one => one.Number).SequenceEqual(
                databases.Used.ToArray().Select(one => one.Number).Distinct().Order());
    }

    [Test]
    [Category("Long")]
    public void AWrite_CostsNoMoreWithManyDatabases()
    {
        Databases few = new(), many = new();
        for (int number = 0; number < 5000; number++)
            many[number].SetString("key"u8, "value"u8);

        // A round is far shorter than a time slice, so the fastest ones are undisturbed however busy the machine is.
        // The two alternate, so that both run the same tier of compiled code.
        (double Few, double Many)[] rounds =
            [.. Enumerable.Range(0, 500).Select(_ => (TimeOfWrites(few), TimeOfWrites(many)))];
        Assert.That(rounds.Min(round => round.Many), Is.LessThan(5 * rounds.Min(round => round.Few)));
    }

    private static double TimeOfWrites(Databases databases)
    {
        long start = Stopwatch.GetTimestamp();
        for (int i = 0; i < 100; i++)
        {
            databases.Now++;
            databases[0].SetString("key"u8, "value"u8);
            databases.RemoveExpired(64);
            databases.EndEntry();
        }

        return Stopwatch.GetElapsedTime(start).TotalMicroseconds;
    }

    /// <summary>
    /// Each database's key count after the given number of expired keys is removed, lowest database first.
    /// </summary>
    private static int[] ExpectedAfter(Databases databases, int budget)
    {
        return [.. databases.Used.ToArray().Select(keyspace =>
        {
            int due = Math.Min(budget, Enumerable.Range(0, keyspace.Count).Count(keyspace.IsExpiredAt));
            budget -= due;
            return keyspace.Count - due;
        })];
    }
}
