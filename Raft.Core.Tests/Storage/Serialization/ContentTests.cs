using System.Collections;
using System.Reflection;
using System.Reflection.Emit;
using System.Runtime.Serialization;
using System.Text.Json;
using System.Text.Json.Serialization;
using FsCheck;
using Microsoft.FSharp.Collections;
using NUnit.Framework;
using Raft.Storage.Serialization;
using Raft.Storage.StateMachines;
using static Raft.Core.Tests.Storage.Serialization.Images;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>Classes of packages, conversions that fail, callbacks, digests, and readers of release 0.5.0.</summary>
public sealed class ContentTests
{
    [Test]
    public void PrivateFieldsOfAPackage_GetOneWarning_AndOpenAfterAConverterIsAdded()
    {
        using LogLines log = new();
        Game game = new(new Rnd(7));
        ImageFormat before = Of(typeof(Game[]), log: log);
        byte[] image = before.ToBytes(new[] { game, game with { } });
        Assert.That(log.Lines, Has.One.Items.And.One.Match("Game.Dice .*JsonConverter<Rnd>"));

        ImageFormat after =
            Of(typeof(Game[]), json: new(JsonSerializerOptions.Default) { Converters = { new Dice() } });
        foreach (byte[] stored in (byte[][])[image, after.ToBytes(new[] { game })])
            Assert.That(((Game[])after.Read(stored)!)[^1].Dice.Seed, Is.EqualTo(game.Dice.Seed));
    }

    [Test]
    public void AClassOfAPackage_ThatSystemTextJsonRestores_SurvivesAChangeOfItsFields()
    {
        using LogLines log = new();
        Type before = EmitPackage("_a"), after = EmitPackage("_b");
        byte[] image = Of(before, log: log).ToBytes(JsonSerializer.Deserialize("""{"Size":5}""", before));
        Assert.That(after.GetProperty("Size")!.GetValue(Of(after).Read(image)), Is.EqualTo(5));
        Assert.That(log.Lines, Is.Empty);

        static Type EmitPackage(string fieldName)
        {
            TypeBuilder type = AssemblyBuilder.DefineDynamicAssembly(new("Package"), AssemblyBuilderAccess.Run)
                .DefineDynamicModule("Package").DefineType("Box", TypeAttributes.Public);
            FieldBuilder field = type.DefineField(fieldName, typeof(int), FieldAttributes.Private);
            PropertyBuilder size = type.DefineProperty("Size", default, typeof(int), []);
            size.SetGetMethod(Accessor(OpCodes.Ldfld, typeof(int)));
            size.SetSetMethod(Accessor(OpCodes.Stfld, typeof(void), typeof(int)));
            return type.CreateType();

            MethodBuilder Accessor(OpCode access, Type result, params Type[] parameters)
            {
                MethodBuilder method = type.DefineMethod(access.Name!, MethodAttributes.Public, result, parameters);
                ILGenerator code = method.GetILGenerator();
                code.Emit(OpCodes.Ldarg_0);
                code.Emit(parameters.Length > 0 ? OpCodes.Ldarg_1 : OpCodes.Nop);
                code.Emit(access, field);
                code.Emit(OpCodes.Ret);
                return method;
            }
        }
    }

    [Test]
    public void AConversionThatFails_IsRefusedWhenWritten()
    {
        JsonElement commented = JsonElement.Parse("[1,]", new JsonDocumentOptions { AllowTrailingCommas = true });
        Assert.That(() => Write(commented, typeof(JsonElement)), Throws.TypeOf<SerializationException>());
        foreach (TimeZoneInfo zone in TimeZoneInfo.GetSystemTimeZones(skipSorting: true).Take(20))
        {
            try
            {
                Write(zone, typeof(TimeZoneInfo));
            }
            catch (SerializationException refusal)
            {
                Assert.That(refusal.Message, Does.Contain("Store its Id"));
            }

            byte[] earlier = JsonSerializer.SerializeToUtf8Bytes(new[] { zone.ToSerializedString() });
            Assert.That(((TimeZoneInfo)Of(typeof(TimeZoneInfo)).Read(earlier)!).Id, Is.EqualTo(zone.Id));
        }
    }

    [Test]
    public void AConverterThatCannotReadItsOutput_MakesNoSnapshot() => Assert.Throws<SerializationException>(() =>
        Of(typeof(Game), json: new(JsonSerializerOptions.Default) { Converters = { new Dice("-") } })
            .WriteRestorable(Stream.Null, new Game(new Rnd(7))));

    [Test]
    public void ACallbackAttribute_RunsOnce() => Assert.That(Restore(new Sales(40)).Total, Is.EqualTo(40));

    [Test]
    public void AWriter_RunsNoConstructorThatChangesAStaticField()
    {
        Ticket ticket = new();
        Restore(ticket);
        Assert.That(new Ticket().Number, Is.EqualTo(ticket.Number + 1));
    }

    [Test]
    public void ADigest_CoversFields_ButNoHints()
    {
        Sales sales = new(1);
        List<object> cycle = [];
        cycle.Add(cycle);
        Assert.That(Digest(sales), Is.Not.EqualTo(Digest(new Sales(2))));
        Assert.That(Digest(new[] { sales, sales }), Is.EqualTo(Digest(new LinkedList<Sales>([sales, Restore(sales)]))));
        Assert.That(Digest(new Hashtable(99) { ["a"] = 1 }), Is.EqualTo(Digest(new Hashtable { ["a"] = 1 })));
        Assert.That(Digest(new Dictionary<int, int> { [1] = 2 }),
            Is.Not.EqualTo(Digest(new Dictionary<int, int> { [2] = 1 })));
        Assert.That(Digest(cycle), Is.EqualTo(Digest(Restore(cycle))));

        static byte[] Digest(object value)
        {
            using MemoryStream digest = new();
            JsonDigest.Write(DigestWriter.TryWrite(Of(typeof(object)), value)!.Value.Span, digest);
            return digest.ToArray();
        }
    }

    [Test]
    public void ATimersDigest_DoesNotDependOnTheBuildThatSetIt()
    {
        CommandCodec<Access> codec = new(new JsonRaftSerializer(JsonSerializerOptions.Default), GetType(), () => null!);
        Assert.That(codec.DigestOf([5, .. """[{"Rights":"ReadWrite"}]"""u8]),
            Is.EqualTo(codec.DigestOf([5, .. """[{"Rights":"Read, Write","Fallback":null}]"""u8]))
                .And.Not.EqualTo(codec.DigestOf([5, .. """[{"Rights":"Read"}]"""u8])));
    }

    [Test]
    public void AStaticInstanceOfRelease050_IsRead() => Assert.That(
        Of(typeof(Access))
            .Read("""[{"$static":"Full","$value":[{"Rights":"ReadWrite","Fallback":{"$static":"Guest"}}]}]"""u8),
        Is.SameAs(Access.Full));

    [Test]
    public void AnFSharpSetOfRelease050_IsReadAsEmpty() =>
        Assert.That(Of(typeof(FSharpSet<int>)).Read("""[{"serializedData":null}]"""u8), Is.Empty);

    private sealed record Game(Rnd Dice);

    private sealed record Access(FileAccess Rights, Access? Fallback)
    {
        public static readonly Access Guest = new(FileAccess.Read, null), Full = new(FileAccess.ReadWrite, Guest);
    }

    private sealed class Ticket
    {
        private static int _issued;
        public int Number { get; } = ++_issued;
    }

    private sealed class Sales(int amount)
    {
        [JsonIgnore]
        public int Total { get; private set; }

        [OnDeserialized]
        public void Add(StreamingContext _) => Total += amount;
    }

    /// <summary>Like many converters, it accepts an object without its member.</summary>
    private sealed class Dice(string sign = "") : JsonConverter<Rnd>
    {
        public override Rnd Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            new(JsonElement.ParseValue(ref reader).TryGetProperty("s", out JsonElement seed) ? seed.GetUInt64() : 0, 1);

        public override void Write(Utf8JsonWriter writer, Rnd value, JsonSerializerOptions options) =>
            writer.WriteRawValue($$"""{"s":{{sign}}{{value.Seed}}}""");
    }
}
