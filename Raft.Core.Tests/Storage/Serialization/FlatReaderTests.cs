using System.Runtime.Serialization;
using System.Text;
using System.Text.Json.Serialization;
using NUnit.Framework;
using Raft.Storage.Serialization;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>The shortcut for flat commands reads exactly what the general reader does, or nothing.</summary>
public sealed class FlatReaderTests
{
    private static readonly string?[] Texts = [null, "", "key", "grüße €", "a,b}", "say \"no\"\n", "😀", "\ud83d"];

    [Test]
    public void TheUsualCommand_TakesTheShortcut()
    {
        ImageFormat format = Images.Of(typeof(Command), ImagePurpose.Value);
        FlatReader flat = new(format.Catalog, format.Root);
        Command[] commands = [new Put("grüße", [1, 2]), new Put(null, null), Generate(new Random(1)), new Command()];
        foreach (Command command in commands)
        {
            byte[] image = format.ToBytes(command);
            flat.Learn(image);
            Assert.That(RawGraph.FindDifference(command, flat.TryRead(image)), Is.Null);
        }
    }

    [TestCase(300)]
    [TestCase(1500, Category = LongInGateAttribute.Categories)]
    public void AnyImage_IsReadAsWithoutIt_AlsoIfDamaged(int images)
    {
        ImageFormat format = Images.Of(typeof(Command), ImagePurpose.Value);
        Random random = new(1);
        for (int i = 0; i < images; i++)
        {
            List<byte> image = [.. format.ToBytes(random.Next(3) == 0 ? Generate(random) : new Put(
                Texts[random.Next(Texts.Length)], random.GetItems<byte>([0, 251, 255], random.Next(5))))];
            int at = random.Next(image.Count);
            if (i % 4 is 1 or 2)
                image.RemoveAt(at);

            if (i % 4 is 2 or 3)
                image.Insert(at, random.GetItems<byte>([.. "\"\\,}]{ =n0-e\n"u8, 0xFF], 1)[0]);

            // A stream is always read in full.
            Assert.That(
                RawGraph.FindDifference(
                    Try(() => format.Read(new MemoryStream([.. image]))), Try(() => format.Read([.. image]))),
                Is.Null, Encoding.UTF8.GetString([.. image]));
        }

        static object? Try(Func<object?> read)
        {
            try
            {
                return read();
            }
            catch (SerializationException)
            {
                return "refused";
            }
        }
    }

    private static Numbers Generate(Random random) => new(
        random.Next(-9, 9), random.Next(2) == 0 ? null : random.NextInt64(), random.NextDouble(), 1.50m,
        random.Next(2) == 0, (DayOfWeek)random.Next(9), DateTime.UnixEpoch.AddTicks(random.Next()));

    [JsonDerivedType(typeof(Put), "put")]
    private record Command;

    private sealed record Put(string? Key, byte[]? Value) : Command;

    private sealed record Numbers(int A, long? B, double C, decimal D, bool E, DayOfWeek F, DateTime G) : Command;
}
